//! Generates TypeScript.

use rpcnet::reflection::ServiceDescription;

pub(super) fn generate(_: &[ServiceDescription]) -> Result<String, String> {
    Err("TypeScript is not supported".into())
}
