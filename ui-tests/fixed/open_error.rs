#[rpcnet::service(error = rpcnet::HandlerError)]
#[async_trait::async_trait]
pub trait Ledger {
    type Error;

    async fn balance(&self) -> Result<u64, Self::Error>;
    async fn close(&self) -> Result<(), Self::Error>;
}
