//! The services of the shop. `orders` calls `stock`, which is also the director of a forecast in Python.

use std::{net::SocketAddr, time::Duration};

use opentelemetry::baggage::BaggageExt;
use rpcnet::{AnyChannel, Channel, Client, ClientConfig, HandlerError, Server, ServerConfig, Service};
use rpcnet_cluster::{ClusterClient, DialInWorkers};
use rpcnet_opentelemetry::trace_calls;
use tokio::time::sleep;
use tracing::{Instrument, Span, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

#[rpcnet::service]
pub(crate) trait Orders {
    /// Places an order, and returns its number.
    async fn place(&self, item: String) -> Result<u64, HandlerError>;
}

#[rpcnet::service]
pub(crate) trait Stock {
    async fn reserve(&self, item: String);
}

#[rpcnet::service]
pub(crate) trait Forecast {
    /// Returns the days until an item arrives.
    #[rpc(idempotent, timeout = "60s")]
    async fn days(&self, item: String) -> u32;
}

struct MyOrders {
    stock: StockClient<AnyChannel>,
    /// `None` if the example runs without Python.
    forecast: Option<ForecastClient<AnyChannel>>,
}

impl Orders for MyOrders {
    async fn place(&self, item: String) -> Result<u64, HandlerError> {
        self.stock.reserve(item.clone()).await?;
        if let Some(forecast) = &self.forecast {
            forecast.days(item).await?;
        }
        Ok(1)
    }
}

struct MyStock;

impl Stock for MyStock {
    async fn reserve(&self, _item: String) {
        // The baggage of the HTTP request has come along, and the handler's spans belong to its trace.
        let tenant = Span::current().context().baggage().get("tenant").map(ToString::to_string);
        sleep(Duration::from_millis(2)).instrument(info_span!("write to the database", tenant)).await;
    }
}

/// Connects to a server. Calls over the connection are traced.
pub(crate) async fn connect(server: SocketAddr) -> anyhow::Result<AnyChannel> {
    let connection = Client::connect(server, ClientConfig::development().build()?).await?;
    Ok(AnyChannel::new(connection.with_interceptor(trace_calls())))
}

pub(crate) async fn orders(stock: SocketAddr, has_forecast: bool) -> anyhow::Result<Server> {
    let stock = connect(stock).await?;
    let forecast = has_forecast.then(|| ForecastClient::new(stock.clone()));
    let builder = Server::builder(ServerConfig::development().build()?).interceptor(trace_calls());
    Ok(builder.service(OrdersServer::new(MyOrders { stock: StockClient::new(stock), forecast })).start().await?)
}

pub(crate) async fn stock() -> anyhow::Result<Server> {
    // Any process on this machine may be a worker. On a network, check `worker.identity`.
    let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
    let config = ServerConfig::development().with_tcp_fallback(true).with_calls_to_clients(true).build()?;
    let builder = Server::builder(config).service(workers.service()).reflection();
    let cluster = ClusterClient::new(workers, ClientConfig::development().with_wait_for_ready(true).build()?);
    let forecast = ForecastServer::forward(cluster.channel("").with_attempt_interceptor(trace_calls()));
    let stock = StockServer::new(MyStock);
    let builder =
        builder.service(stock.with_interceptor(trace_calls())).service(forecast.with_interceptor(trace_calls()));
    Ok(builder.start().await?)
}
