#[rpcnet::service]
pub trait Lamp {
    #[rpc(idempotent)]
    async fn brightness(&self) -> u8;
    async fn dim(&self, level: u8);
}
