use std::{env, time::Duration};

use hello_rpc::{GreetRequest, GreetResponse, Greeting, GreetingError, GreetingServer};
use rpcnet::{ConfigError, Server, ServerConfig};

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
    let server = Server::builder(config()?)
        .service(GreetingServer::new(MyGreeting))
        .health(env!("CARGO_PKG_VERSION"))
        .reflection()
        .start()
        .await?;
    println!("listening on {}", server.local_addr());

    tokio::signal::ctrl_c().await?;
    server.shutdown(Duration::from_secs(10)).await;
    Ok(())
}

/// Uses development mode, unless the environment has settings other than the address.
fn config() -> Result<ServerConfig, ConfigError> {
    if env::var_os("RPCNET_CONFIG").is_some() {
        return ServerConfig::from_env()?.build();
    }
    let has_settings = env::vars_os().any(|(name, _)| {
        name.to_string_lossy().starts_with("RPCNET_SERVER_") && name != "RPCNET_SERVER_BIND_ADDR"
    });
    let builder = if has_settings {
        ServerConfig::from_env()?
    } else {
        ServerConfig::development()
    };
    let addr = env::var("RPCNET_SERVER_BIND_ADDR").unwrap_or("127.0.0.1:7443".into());
    builder.with_bind_addr(addr).with_tcp_fallback(true).build()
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
