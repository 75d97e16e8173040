#[rpcnet::service]
pub trait Counters {
    async fn create(&self) -> u64;
    async fn increase(&self, id: u64) -> Option<u64>;
}
