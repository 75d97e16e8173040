//! A load generator, which calls the directors at a constant rate.

use std::{env, time::Duration};

use anyhow::ensure;
use futures::{StreamExt, TryFutureExt};
use rpcnet::{Channel, Client, ClientConfig, RpcError, metrics::CallMetrics};
use rpcnet_admin::Metrics;
use rpcnet_cluster::{ClusterClient, DnsWorkers, metrics::MetricsObserver};
use tokio::{
    task::JoinSet,
    time::{MissedTickBehavior, interval},
};

use crate::{
    service::ShopClient,
    settings::{self, variable},
};

/// Makes calls until `stopped` completes. Failed calls are logged, and counted by `rpc_client_call_duration_seconds`.
pub(crate) async fn run(metrics: Metrics, stopped: impl Future<Output = ()>) -> anyhow::Result<()> {
    let _admin = settings::admin()?.with_name("load").with_metrics(metrics).start().await?;
    let config = ClientConfig::from_env()?.build()?;
    if let Ok(target) = env::var("TARGET") {
        let client = Client::connect(target, config).await?;
        generate(client.clone(), async { Ok(()) }, stopped).await?;
        client.close().await;
    } else {
        let directors = env::var("DIRECTORS").unwrap_or_else(|_| "localhost:7443".to_owned());
        let client = ClusterClient::from_env(DnsWorkers::new(&directors)?, config)?;
        let client = client.with_observer(MetricsObserver::default()).start();
        let channel = client.channel("");
        generate(channel.clone(), channel.ready(), stopped).await?;
        // Waits until the calls in flight are complete.
        client.close().await;
    }
    tracing::info!("stopped");
    Ok(())
}

/// Makes calls from the time that the channel is `ready` until `stopped` completes.
async fn generate(
    channel: impl Channel,
    ready: impl Future<Output = Result<(), RpcError>>,
    stopped: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let calls_per_second: u32 = variable("CALLS_PER_SECOND", "100")?;
    let subscriptions: u32 = variable("SUBSCRIPTIONS", "0")?;
    let mut followers = JoinSet::new();
    tokio::select! {
        result = async {
            ready.await?;
            tracing::info!(calls_per_second, "started");
            let shop = ShopClient::new(channel.with_interceptor(CallMetrics::client()));
            for _ in 0..subscriptions {
                followers.spawn(follow_offers(shop.clone()).map_err(|error| tracing::error!(%error, "the offers have ended")));
            }
            make_calls(shop, calls_per_second).await
        } => result,
        () = stopped => Ok(()),
    }
}

/// Follows a stream until it fails or skips an item.
async fn follow_offers<C: Channel>(shop: ShopClient<C>) -> anyhow::Result<()> {
    let mut offers = shop.offers(0).await?;
    for expected in 0.. {
        let item = offers.next().await.transpose()?;
        ensure!(item == Some(expected), "expected the item {expected}, but got {item:?}");
        if expected % OFFERS_PER_LOG_LINE == 0 {
            tracing::info!(item, "following the offers");
        }
    }
    Ok(())
}

const OFFERS_PER_LOG_LINE: u64 = 100;

/// Makes calls forever. Every tenth call is an order.
async fn make_calls<C: Channel>(shop: ShopClient<C>, per_second: u32) -> anyhow::Result<()> {
    let mut ticks = interval(Duration::from_secs(1) / per_second.max(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for item in 0..u64::MAX {
        ticks.tick().await;
        let shop = shop.clone();
        tokio::spawn(async move {
            if item % 10 > 0 {
                if let Err(error) = shop.price(item).await {
                    tracing::error!(item, %error, "cannot get the price");
                }
            } else if let Err(error) = shop.order(item).await {
                tracing::warn!(item, %error, "cannot order the item");
            }
        });
    }
    Ok(())
}
