//! A page has no blocking clients.

#[rpcnet::service(blocking)]
pub trait Greeting {
    async fn greet(&self, name: String) -> String;
}

fn main() {
    let _: Option<GreetingBlockingClient> = None;
}
