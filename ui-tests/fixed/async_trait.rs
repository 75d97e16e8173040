#[rpcnet::service]
#[async_trait::async_trait]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
    async fn leave(&self) -> Result<(), String>;
}
