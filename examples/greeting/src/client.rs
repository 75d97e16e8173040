//! The client, which calls the methods of the trait.

use std::{io::Write, time::Duration};

use rpcnet::prelude::*;

use crate::service::{GreetRequest, GreetingClient, GreetingError};

/// Calls the server at `target`, and prints the calls with their results.
pub async fn call(target: impl Into<rpcnet::Target>, mut out: impl Write) -> Result<(), Box<dyn std::error::Error>> {
    let client = GreetingClient::connect(target, ClientConfig::development().build()?).await?;

    let response = client.greet(request("World")).await?;
    writeln!(out, "greet(\"World\")  ->  {}", response.message)?;

    // The client receives the handler's error with its original type.
    match client.greet(request("")).await {
        Err(CallError::Application(GreetingError::EmptyName)) => writeln!(out, "greet(\"\")  ->  the error EmptyName")?,
        other => return Err(format!("expected an error for an empty name, got {other:?}").into()),
    }

    // The deadline is sent with the call, so the server also stops the handler.
    let impatient = client.with_timeout(Duration::from_millis(50));
    match impatient.greet_later(request("World"), Duration::from_secs(3600)).await {
        Err(CallError::Rpc(error)) if error.kind() == ErrorKind::DeadlineExceeded => writeln!(out, "{error}")?,
        other => return Err(format!("expected a timeout after 50 ms, got {other:?}").into()),
    }
    out.flush()?;
    Ok(())
}

fn request(name: &str) -> GreetRequest {
    GreetRequest { name: name.to_owned() }
}
