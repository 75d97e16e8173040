// The server decodes the target of a reference, so that type must be serializable in both directions.
// Remedy: derive `Serialize` and `Deserialize`.

pub struct Guest;

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Greeting {
    async fn greet(&self, guest: &Guest) -> Result<(), rpcnet::HandlerError>;
}

fn main() {}
