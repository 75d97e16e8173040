//! A shop that calls a stock service, with one fault. `drill` in this folder starts both programs for each incident.
//!
//! ```text
//! incidents INCIDENT          the stock service
//! incidents INCIDENT STOCK    the shop, and its customers
//! ```
//!
//! Each prints its address and that of its admin endpoint.

use std::{future::pending, io::Write, net::SocketAddr, time::Duration};

use rpcnet::{
    AnyChannel, Channel, HandlerError, Identity, Metadata,
    interceptors::{Call, RateLimit, RequestLog},
    metrics::CallMetrics,
    prelude::*,
    stream,
};
use rpcnet_admin::{Admin, Metrics};
use tokio::time::{interval, sleep};

#[rpcnet::service]
trait Stock {
    async fn count(&self) -> u32;
    #[rpc(no_cancel)]
    async fn reserve(&self);
    async fn export(&self) -> impl Stream<Item = Vec<u8>>;
}

/// A version of the service without the methods that the shop needs.
#[rpcnet::service(name = "Stock")]
trait NextStock {
    async fn quantity(&self) -> u32;
}

#[rpcnet::service]
trait Shop {
    async fn buy(&self) -> Result<(), HandlerError>;
}

struct MyStock {
    incident: String,
}

impl Stock for MyStock {
    async fn count(&self) -> u32 {
        if self.incident == "slow_dependency" {
            sleep(5 * TIMEOUT).await;
        }
        3
    }

    async fn reserve(&self) {
        if self.incident == "hung_handler" {
            pending::<()>().await;
        }
    }

    async fn export(&self) -> impl Stream<Item = Vec<u8>> {
        stream::repeat(vec![7; 16 << 10])
    }
}

impl NextStock for MyStock {
    async fn quantity(&self) -> u32 {
        3
    }
}

struct MyShop(StockClient<AnyChannel>);

impl Shop for MyShop {
    async fn buy(&self) -> Result<(), HandlerError> {
        self.0.count().await?;
        Ok(self.0.reserve().await?)
    }
}

#[tokio::main(worker_threads = 2)]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).init();
    let metrics = Metrics::install()?;
    let (name, server) = match &Vec::from_iter(std::env::args().skip(1))[..] {
        [incident] => ("stock", stock(incident.clone()).await?),
        [incident, stock] => ("shop", shop(incident, stock.parse()?).await?),
        _ => anyhow::bail!("usage: incidents INCIDENT [STOCK]"),
    };
    let admin = Admin::builder().with_name(name).with_metrics(metrics).with_server(server.monitor()).start().await?;
    writeln!(std::io::stdout(), "{} {}", server.local_addr(), admin.local_addr())?;
    pending().await
}

async fn stock(incident: String) -> anyhow::Result<Server> {
    let limit = RateLimit::per_key(50, 50, |call: &Call| call.metadata().get("user").cloned());
    let builder = Server::builder(ServerConfig::development().build()?).interceptor((CallMetrics::server(), limit));
    let builder = match incident.as_str() {
        "incompatible_version" => builder.service(NextStockServer::new(MyStock { incident })),
        _ => builder.service(StockServer::new(MyStock { incident })),
    };
    Ok(builder.start().await?)
}

async fn shop(incident: &str, stock: SocketAddr) -> anyhow::Result<Server> {
    let config = match incident {
        "wrong_certificate" => ClientConfig::trusting(&Identity::self_signed(["127.0.0.1"])?).build()?,
        _ => ClientConfig::development().build()?,
    };
    let connect = || {
        let channel = Client::connect_lazy(stock, config.clone())?.with_interceptor(CallMetrics::client());
        anyhow::Ok(StockClient::new(AnyChannel::new(channel)))
    };
    let builder = Server::builder(ServerConfig::development().build()?);
    let builder = builder.interceptor((CallMetrics::server(), RequestLog::default()));
    let server = builder.service(ShopServer::new(MyShop(connect()?))).start().await?;

    let customer = ShopClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    repeat(Duration::from_millis(200), move || customer.with_timeout(TIMEOUT).buy());
    match incident {
        "noisy_client" => {
            let mut user = Metadata::new();
            user.insert("user", "crawler")?;
            let crawler = connect()?.with_metadata(user);
            repeat(Duration::from_millis(4), move || crawler.count());
        }
        "slow_reader" => std::mem::forget(connect()?.export().await?),
        _ => {}
    }
    Ok(server)
}

/// Starts a call in each period, whether or not the earlier ones have ended.
fn repeat<F: Future<Output: Send> + Send + 'static>(period: Duration, call: impl Fn() -> F + Send + 'static) {
    tokio::spawn(async move {
        let mut ticks = interval(period);
        loop {
            ticks.tick().await;
            tokio::spawn(call());
        }
    });
}

const TIMEOUT: Duration = Duration::from_millis(500);
