#[derive(serde::Serialize, serde::Deserialize)]
pub enum ClockError {
    Stopped,
    #[serde(skip)]
    Call(rpcnet::RpcError),
}

impl From<rpcnet::RpcError> for ClockError {
    fn from(error: rpcnet::RpcError) -> Self {
        Self::Call(error)
    }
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
