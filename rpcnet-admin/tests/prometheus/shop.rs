//! A service, and the workers that provide it.

use std::{error::Error, sync::LazyLock, time::Duration};

use rpcnet::{
    ErrorKind, Executed, Server, ServerConfig, ServerConfigBuilder, interceptors::InjectFaults, metrics::CallMetrics,
    prelude::*, stream,
};
use rpcnet_cluster::{
    ClusterConfig, ClusterConfigBuilder, ClusterKey, ClusterMembership, ClusterServer, Profile, ServerBuilderExt,
};
use tokio::time::sleep;

use crate::counts::Counts;

#[rpcnet::service]
pub(crate) trait Shop {
    /// Returns the text. Fails if the text is empty, and waits for [`SLOW`] if the text is `slow`.
    #[rpc(idempotent)]
    async fn echo(&self, text: String) -> Result<String, String>;

    /// Streams this many texts.
    async fn list(&self, count: u8) -> Result<impl Stream<Item = Result<String, String>>, String>;

    /// Adds the lengths of all texts.
    async fn add(&self, texts: Streaming<String>) -> Result<u8, String>;

    /// Always fails on the first worker, which injects errors.
    async fn order(&self) -> Result<(), String>;

    /// Never returns.
    async fn wait(&self) -> Result<(), String>;

    /// Only permits clients with the identity `spiffe://shop/admin`, which no client of this test has.
    #[rpc(allow = "spiffe://shop/admin")]
    async fn delete(&self) -> Result<(), String>;
}

#[derive(Clone)]
pub(crate) struct MyShop {
    /// How often the handler of each method has run.
    pub(crate) handled: Counts,
}

impl Shop for MyShop {
    async fn echo(&self, text: String) -> Result<String, String> {
        self.handled.add("Shop.echo".to_owned());
        match &*text {
            "" => return Err(EMPTY.to_owned()),
            "slow" => sleep(SLOW).await,
            _ => {}
        }
        Ok(text)
    }

    async fn list(&self, count: u8) -> Result<impl Stream<Item = Result<String, String>>, String> {
        self.handled.add("Shop.list".to_owned());
        Ok(stream::iter((0..count).map(|_| Ok(ITEM.to_owned()))))
    }

    async fn add(&self, mut texts: Streaming<String>) -> Result<u8, String> {
        self.handled.add("Shop.add".to_owned());
        let mut sum = 0;
        while let Some(text) = texts.next().await {
            sum += text.map_err(|error| error.to_string())?.len() as u8;
        }
        Ok(sum)
    }

    async fn order(&self) -> Result<(), String> {
        self.handled.add("Shop.order".to_owned());
        sleep(Duration::from_millis(20)).await;
        Ok(())
    }

    async fn wait(&self) -> Result<(), String> {
        self.handled.add("Shop.wait".to_owned());
        std::future::pending().await
    }

    async fn delete(&self) -> Result<(), String> {
        Ok(())
    }
}

/// Starts a server that is not part of a cluster.
pub(crate) async fn serve(config: ServerConfigBuilder, shop: MyShop) -> Result<Server, Box<dyn Error>> {
    let server = Server::builder(config.build()?).interceptor(CallMetrics::server());
    Ok(server.service(ShopServer::new(shop)).reflection().start().await?)
}

/// Starts a worker that joins the cluster. `failures` is the fraction of orders that fail.
pub(crate) async fn join(
    seed: &ClusterMembership,
    name: &str,
    shop: MyShop,
    failures: f64,
) -> Result<ClusterServer, Box<dyn Error>> {
    let config = member(name).with_tag("role", "worker").with_gossip_port(0);
    let faults = InjectFaults::new()
        .with_method("Shop.order")
        .with_delay(failures, Duration::from_millis(20))
        .with_error(failures, ErrorKind::Internal, Executed::Yes);
    let worker = Server::builder(ServerConfig::development().build()?)
        .interceptor(CallMetrics::server())
        .interceptor(faults)
        .service(ShopServer::new(shop))
        .enable_cluster(config.build()?)
        .start()
        .await?;
    worker.cluster().join([seed.to_seed()]).await?;
    Ok(worker)
}

/// The error for an empty text.
pub(crate) const EMPTY: &str = "no text";
/// The text of every item that `list` streams.
pub(crate) const ITEM: &str = "teapot";
/// The duration of slow calls.
pub(crate) const SLOW: Duration = Duration::from_millis(300);

/// Returns the settings of a member of this process's cluster.
pub(crate) fn member(name: &str) -> ClusterConfigBuilder {
    static KEY: LazyLock<ClusterKey> = LazyLock::new(|| ClusterKey::generate().expect("random bytes"));
    ClusterConfig::builder()
        .with_key(KEY.clone())
        .with_membership_sync_client(ClientConfig::development().build().expect("a valid configuration"))
        .with_profile(Profile::Local)
        .with_node_id(name)
}
