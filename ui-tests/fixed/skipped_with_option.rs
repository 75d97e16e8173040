#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
    #[rpc(allow = "admin.example")]
    async fn leave(&self) -> Result<(), String>;
}
