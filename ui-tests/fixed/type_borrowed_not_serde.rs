#[derive(serde::Serialize, serde::Deserialize)]
pub struct Guest;

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Greeting {
    async fn greet(&self, guest: &Guest) -> Result<(), rpcnet::HandlerError>;
}
