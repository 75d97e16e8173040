// Without `#[async_trait]` or the option `implement`, a client does not implement its trait.
// Remedy: pass a handler, or add that option.

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}

pub fn serve(client: GreetingClient) {
    let _server = GreetingServer::new(client);
}

fn main() {}
