// `#[async_trait]` rewrites the signatures of methods, so the service must see them first.
// Remedy: write `#[rpcnet::service]` above it.

#[async_trait::async_trait]
#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
    async fn leave(&self) -> Result<(), String>;
}

fn main() {}
