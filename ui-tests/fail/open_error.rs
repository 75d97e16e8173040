// If the error is an associated type or a type parameter, clients do not know which type they receive.
// Remedy: name that type with the option `error`.

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Ledger {
    type Error;

    async fn balance(&self) -> Result<u64, Self::Error>;
    async fn close(&self) -> Result<(), Self::Error>;
}

fn main() {}
