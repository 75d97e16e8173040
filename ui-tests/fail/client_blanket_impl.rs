// A blanket implementation over a trait of another crate conflicts with the one for `Remote`.
// Remedy: write `implement(client)`.

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Clock: Sync {
    async fn hour(&self) -> Result<u8, rpcnet::HandlerError>;
}

#[async_trait::async_trait]
impl<T: std::ops::Deref<Target: Clock> + Sync> Clock for T {
    async fn hour(&self) -> Result<u8, rpcnet::HandlerError> {
        (**self).hour().await
    }
}

fn main() {}
