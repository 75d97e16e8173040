use serde::{Deserialize, Serialize};

/// The result of a task, and the worker that has computed it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TaskResult {
    pub output: String,
    pub worker: String,
}

/// The error of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ComputeError {
    InvalidTask(String),
}

/// Computes tasks.
#[rpcnet::service]
pub trait Compute {
    /// Computes a task. Repeating a call is harmless.
    #[rpc(idempotent, timeout = "5s")]
    async fn process(&self, task: String) -> Result<TaskResult, ComputeError>;
}
