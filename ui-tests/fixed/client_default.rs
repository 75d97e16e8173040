#[rpcnet::service]
#[async_trait::async_trait]
pub trait Clock {
    async fn hour(&self) -> Result<u8, rpcnet::HandlerError>;

    #[rpc(on_client)]
    fn is_exact(&self) -> bool {
        false
    }
}

pub fn remote(client: ClockClient) -> Box<dyn Clock> {
    Box::new(client)
}
