//! Checks that servers count the calls of each method separately for callers with the same, a different or an unknown
//! version of the method.

use std::error::Error;

use rpcnet::{
    Client, ClientConfig, Server, ServerConfig,
    reflection::{CallerSchema, ReflectionClient},
};

mod old {
    #[rpcnet::service]
    pub(crate) trait Greeting {
        async fn greet(&self, name: String) -> Result<String, String>;
        async fn leave(&self) -> Result<(), String>;
    }
}

mod new {
    #[rpcnet::service]
    pub(crate) trait Greeting {
        async fn greet(&self, name: String, language: Option<String>) -> Result<String, String>;
        async fn leave(&self) -> Result<(), String>;
        async fn stay(&self) -> Result<(), String>;
    }

    impl Greeting for () {
        async fn greet(&self, name: String, _: Option<String>) -> Result<String, String> {
            Ok(name)
        }

        async fn leave(&self) -> Result<(), String> {
            Ok(())
        }

        async fn stay(&self) -> Result<(), String> {
            Ok(())
        }
    }
}

/// Returns the number of calls of each method of `Greeting`, by the schema of the callers.
async fn usage(client: &Client) -> Result<Vec<(String, CallerSchema, u64)>, Box<dyn Error>> {
    let usage = ReflectionClient::new(client.clone()).usage_by_caller_schema().await?;
    let calls = usage.methods.into_iter().filter_map(|usage| {
        assert_eq!(usage.last_call_seconds_ago.is_some(), usage.calls > 0);
        Some((usage.method.strip_prefix("Greeting.")?.to_owned(), usage.schema, usage.calls))
    });
    Ok(calls.collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_are_counted_by_the_version_of_their_callers() -> Result<(), Box<dyn Error>> {
    let config = ServerConfig::development().build()?;
    let server = Server::builder(config).service(new::GreetingServer::new(())).reflection().start().await?;
    let connect = || async { Client::connect(server.local_addr(), ClientConfig::development().build()?).await };
    let (current, outdated, raw) = (connect().await?, connect().await?, connect().await?);

    let client = new::GreetingClient::new(current.clone());
    for _ in 0..20 {
        client.greet("Ada".into(), None).await?;
    }
    let client = old::GreetingClient::new(outdated);
    client.greet("Ada".into()).await?;
    client.leave().await?;
    client.leave().await?;
    // The message is an empty map: the method has no arguments.
    raw.call("Greeting.leave", vec![0x80]).await?;

    let expected = [
        ("greet", CallerSchema::Matches, 20),
        ("greet", CallerSchema::Differs, 1),
        // This method is the same in both versions, so the calls of the outdated client match.
        ("leave", CallerSchema::Matches, 2),
        ("leave", CallerSchema::Unknown, 1),
        ("stay", CallerSchema::Matches, 0),
    ]
    .map(|(method, schema, calls)| (method.to_owned(), schema, calls));
    let mut usage = usage(&current).await?;
    usage.sort_by_key(|(method, ..)| method.clone());
    assert_eq!(usage, expected);
    Ok(())
}
