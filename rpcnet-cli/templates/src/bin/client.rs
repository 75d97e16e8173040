use std::env;

use hello_rpc::{GreetRequest, GreetingClient, GreetingError};
use rpcnet::{CallError, ClientConfig, ConfigError};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let addr = env::args().nth(1).unwrap_or("127.0.0.1:7443".into());
    let client = GreetingClient::connect(addr, config()?).await?;

    let request = GreetRequest { name: "Ada".into() };
    let response = client.greet(request).await?;
    println!("{}", response.message);

    // The handler's error arrives with its own type.
    let request = GreetRequest { name: "".into() };
    match client.greet(request).await {
        Err(CallError::Application(GreetingError::EmptyName)) => println!("the name is empty"),
        other => println!("unexpected: {other:?}"),
    }
    Ok(())
}

/// Uses development mode, unless the environment has settings.
fn config() -> Result<ClientConfig, ConfigError> {
    let has_settings = env::vars_os().any(|(name, _)| {
        name == "RPCNET_CONFIG" || name.to_string_lossy().starts_with("RPCNET_CLIENT_")
    });
    if has_settings {
        return ClientConfig::from_env()?.build();
    }
    ClientConfig::development().build()
}
