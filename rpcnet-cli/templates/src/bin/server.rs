use std::time::Duration;

use hello_rpc::{GreetRequest, GreetResponse, Greeting, GreetingError, GreetingServer};
use rpcnet::{Server, ServerConfig};

struct MyGreeting;

impl Greeting for MyGreeting {
    async fn greet(&self, request: GreetRequest) -> Result<GreetResponse, GreetingError> {
        if request.name.is_empty() {
            return Err(GreetingError::EmptyName);
        }
        let message = format!("Hello, {}!", request.name);
        Ok(GreetResponse { message })
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let addr = "127.0.0.1:7443";
    let config = ServerConfig::development()
        .with_bind_addr(addr)
        .with_tcp_fallback(true)
        .build()?;
    let service = GreetingServer::new(MyGreeting);
    let server = Server::builder(config).service(service).start().await?;
    println!("listening on {}", server.local_addr());

    tokio::signal::ctrl_c().await?;
    server.shutdown(Duration::from_secs(10)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use hello_rpc::GreetingClient;
    use rpcnet::InProcess;

    use super::*;

    #[tokio::test]
    async fn greets_by_name() {
        // Calls the handler without a network.
        let client = GreetingClient::new(InProcess::new(GreetingServer::new(MyGreeting)));

        let request = GreetRequest { name: "Ada".into() };
        let response = client.greet(request).await.expect("a greeting");
        assert_eq!(response.message, "Hello, Ada!");

        let request = GreetRequest { name: "".into() };
        let error = client.greet(request).await.unwrap_err();
        assert_eq!(error.into_application(), Some(GreetingError::EmptyName));
    }
}
