#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, path: &std::path::Path) -> Result<(), String>;
    async fn sum(&self, numbers: std::ops::Range<u64>) -> Result<u64, String>;
    async fn show(&self, item: String) -> Result<(), String>;
}
