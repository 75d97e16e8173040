#[rpcnet::service]
pub trait Checker {
    async fn check(&self) -> Result<Vec<String>, Box<dyn std::error::Error>>;
}
