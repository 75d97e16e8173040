// A server runs calls on several threads, so their futures must be `Send`.
// Remedy: remove `(?Send)`. It may stay in a `cfg_attr` for WebAssembly.

#[rpcnet::service]
#[async_trait::async_trait(?Send)]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
    async fn leave(&self) -> Result<(), String>;
}

pub fn director(client: rpcnet::Client) {
    let _service = GreetingServer::forward(client);
}

fn main() {}
