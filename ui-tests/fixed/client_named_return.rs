#[rpcnet::service]
#[async_trait::async_trait]
pub trait Clock {
    async fn uptime(&self) -> Result<std::time::Duration, rpcnet::HandlerError>;
}

pub fn remote(client: ClockClient) -> Box<dyn Clock> {
    Box::new(client)
}
