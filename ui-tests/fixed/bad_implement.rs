#[rpcnet::service(implement())]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
    async fn leave(&self) -> Result<(), String>;
}
