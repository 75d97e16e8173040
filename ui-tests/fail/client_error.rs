// A call can fail on its way, and the error of the method must be able to say so.
// Remedy: implement `From<RpcError>` for the error.

#[derive(serde::Serialize, serde::Deserialize)]
pub enum ClockError {
    Stopped,
}

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Clock {
    async fn hour(&self) -> Result<u8, ClockError>;
    async fn zone(&self) -> Result<String, ClockError>;
}

pub fn remote(client: ClockClient) -> Box<dyn Clock> {
    Box::new(client)
}

fn main() {}
