// The generated client and the table of methods have items with these names.
// Remedy: rename the method. `rename` keeps its name on the wire.

#[rpcnet::service]
pub trait Greeting {
    async fn new(&self) -> Result<(), String>;
    async fn with_timeout(&self) -> Result<(), String>;
    async fn SERVICE(&self) -> Result<(), String>;
}

fn main() {}
