use std::{env, error::Error, process::ExitCode};

use hello_rpc::{GreetRequest, GreetingClient, GreetingError};
use rpcnet::{CallError, ClientConfig};

#[tokio::main]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<(), Box<dyn Error>> {
    // Other libraries panic without a default if a dependency adds rustls's second provider.
    _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let addr = env::args().nth(1).unwrap_or("127.0.0.1:7443".into());
    let config = ClientConfig::from_env_or_development()?.build()?;
    let client = GreetingClient::connect(addr, config).await?;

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
