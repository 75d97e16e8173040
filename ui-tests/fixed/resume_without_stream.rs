#[rpcnet::service]
pub trait Story {
    #[rpc(idempotent)]
    async fn text(&self, from: u64) -> Result<String, String>;
}
