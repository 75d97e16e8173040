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

/// Uses development mode, unless the environment names a settings file or an authority.
fn config() -> Result<ClientConfig, ConfigError> {
    if env::var_os("RPCNET_CONFIG").is_some() || env::var_os("RPCNET_CLIENT_CA_CERT").is_some() {
        return ClientConfig::from_env()?.build();
    }
    ClientConfig::development().build()
}
