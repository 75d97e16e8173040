#[rpcnet::service]
#[async_trait::async_trait]
pub trait Calendar {
    async fn day(&self) -> Result<u8, rpcnet::HandlerError>;
}

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Clock: Calendar {
    async fn hour(&self) -> Result<u8, rpcnet::HandlerError>;
}

pub fn remote(client: ClockClient) -> Box<dyn Clock> {
    Box::new(rpcnet::channels::Remote(client))
}
