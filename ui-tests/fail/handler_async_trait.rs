// `#[async_trait]` changes the signature of the handler's methods, so that they no longer match the trait.
// Remedy: remove `#[async_trait]`, or put it on the trait too.

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}

struct MyGreeting;

#[async_trait::async_trait]
impl Greeting for MyGreeting {
    async fn greet(&self, name: String) -> Result<String, String> {
        Ok(name)
    }
}

fn main() {}
