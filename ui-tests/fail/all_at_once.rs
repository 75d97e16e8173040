// All errors of a trait are reported at once, each at its own token. No further errors follow from them, neither for the
// missing items nor for the implementation.

pub mod api {
    #[rpcnet::service(nam = "api.Greeting")]
    pub trait Greeting {
        fn greet(&self, name: &mut str) -> String;
        #[rpc(timeout = "5x")]
        async fn wave(&mut self, (x, y): (i64, i64)) -> Result<(), String>;
        async fn leave(&self) -> Result<(), String>;
    }
}

use api::{Greeting, GreetingClient, GreetingServer};

struct MyGreeting;

impl Greeting for MyGreeting {
    async fn leave(&self) -> Result<(), String> {
        Ok(())
    }
}

pub async fn use_it(client: GreetingClient) {
    let _server = GreetingServer::new(MyGreeting);
    let _again = crate::api::GreetingServer::new(MyGreeting);
    let _left: Result<(), _> = client.leave().await;
}

fn main() {}
