use rpcnet::{ClassifiedError, ErrorClass};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TaskResult {
    pub output: String,
    pub worker: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ComputeError {
    InvalidTask(String),
}

impl ClassifiedError for ComputeError {
    fn class(&self) -> ErrorClass {
        ErrorClass::Invalid
    }
}

#[rpcnet::service]
pub trait Compute {
    #[rpc(idempotent, timeout = "5s")]
    async fn process(&self, task: String) -> Result<TaskResult, ComputeError>;
}
