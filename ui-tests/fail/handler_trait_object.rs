// The trait has async methods, so it cannot be a trait object.
// Remedy: add `#[async_trait]`, or use a type parameter. Code that calls the service can take a client instead.

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}

pub struct App {
    pub greeting: Box<dyn Greeting>,
}

fn main() {}
