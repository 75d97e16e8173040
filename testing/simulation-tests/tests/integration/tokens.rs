//! A service with resumable streams, for the tests on a `TestCluster`.

use std::time::Duration;

use rpcnet::{ServerConfigBuilder, prelude::*, stream};
use rpcnet_cluster::{ServerBuilderExt, TestCluster, TestClusterBuilder};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Token {
    pub(crate) number: u32,
    pub(crate) key: String,
    pub(crate) worker: String,
}

#[rpcnet::service]
pub(crate) trait Tokens {
    #[rpc(idempotent)]
    async fn name(&self) -> Result<String, String>;
    /// Streams a token every 10 ms, and fails at `fail_at`.
    #[rpc(resume = from)]
    async fn count(&self, fail_at: Option<u32>, from: u32)
    -> Result<impl Stream<Item = Result<Token, String>>, String>;
    /// Streams every second token.
    #[rpc(resume = after, cursor = key)]
    async fn follow(&self, after: Option<String>) -> Result<impl Stream<Item = Result<Token, String>>, String>;
    /// Like `count`, but refuses to start anywhere else than at 0.
    #[rpc(resume = from)]
    async fn forgetful(&self, from: u32) -> Result<impl Stream<Item = Result<Token, String>>, String>;
    /// Streams nothing, and never ends.
    #[rpc(resume = from)]
    async fn quiet(&self, from: u32) -> Result<impl Stream<Item = Result<Token, String>>, String>;
}

/// The handler of the worker with this name.
pub(crate) struct MyTokens(pub(crate) String);

impl MyTokens {
    async fn token(&self, number: u32, fail_at: Option<u32>) -> Result<Token, String> {
        sleep(Duration::from_millis(10)).await;
        let token = Token { number, key: format!("key-{number}"), worker: self.0.clone() };
        if fail_at == Some(number) { Err("told to fail".into()) } else { Ok(token) }
    }
}

impl Tokens for MyTokens {
    async fn name(&self) -> Result<String, String> {
        Ok(self.0.clone())
    }

    async fn count(
        &self,
        fail_at: Option<u32>,
        from: u32,
    ) -> Result<impl Stream<Item = Result<Token, String>>, String> {
        let numbers = stream::iter(from..=u32::MAX).chain(stream::pending());
        Ok(numbers.then(move |number| self.token(number, fail_at)))
    }

    async fn follow(&self, after: Option<String>) -> Result<impl Stream<Item = Result<Token, String>>, String> {
        let first = after.map_or(Ok(0), |key| key["key-".len()..].parse().map(|last: u32| last + 2));
        let first = first.map_err(|error| error.to_string())?;
        Ok(stream::iter((first..).step_by(2)).then(|number| self.token(number, None)))
    }

    async fn forgetful(&self, from: u32) -> Result<impl Stream<Item = Result<Token, String>>, String> {
        if from == 0 { self.count(None, 0).await } else { Err("cursor too old".into()) }
    }

    async fn quiet(&self, _: u32) -> Result<impl Stream<Item = Result<Token, String>>, String> {
        Ok(stream::pending())
    }
}

/// Returns a cluster of members named `a`, `b` and so on, whose tokens contain their names.
pub(crate) fn workers(count: u8) -> TestClusterBuilder {
    workers_with(count, |config| config)
}

pub(crate) fn workers_with(count: u8, configure: fn(ServerConfigBuilder) -> ServerConfigBuilder) -> TestClusterBuilder {
    (b'a'..b'a' + count).fold(TestCluster::builder(), |cluster, name| {
        cluster.with_node(char::from(name), async move |node| {
            let server = Server::builder(configure(node.server_config()).build()?);
            let server = server.service(TokensServer::new(MyTokens(node.name().into())));
            let server = server.enable_cluster(node.cluster_config().build()?).start().await?;
            node.serve(&server).await
        })
    })
}

/// Reads the tokens with these numbers, and returns the worker of the last one.
pub(crate) async fn expect(tokens: &mut ResponseStream<Token, String>, numbers: impl Iterator<Item = u32>) -> String {
    let mut worker = String::new();
    for number in numbers {
        let token = tokens.next().await.expect("an item").expect("a token");
        assert_eq!(token.number, number);
        worker = token.worker;
    }
    worker
}

/// Reads tokens until the stream fails, and checks that it ends there.
pub(crate) async fn failure(mut tokens: ResponseStream<Token, String>) -> CallError<String> {
    loop {
        if let Err(error) = tokens.next().await.expect("an error before the end") {
            assert!(tokens.next().await.is_none());
            return error;
        }
    }
}
