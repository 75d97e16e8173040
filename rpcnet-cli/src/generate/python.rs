//! Generates Python.

use rpcnet::reflection::ServiceDescription;

pub(super) fn generate(_: &[ServiceDescription]) -> Result<String, String> {
    Err("Python is not supported".into())
}
