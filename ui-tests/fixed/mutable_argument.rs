#[rpcnet::service]
pub trait Sorter {
    async fn sort(&self, numbers: Vec<u64>) -> Vec<u64>;
}
