//! The programs of the shop: a gateway, and two services that it needs.

use std::{net::SocketAddr, time::Duration};

use rpcnet::{
    Channel, Client, ClientConfig, HandlerError, InterceptedChannel, Server, ServerConfig, interceptors::TraceCalls,
};
use tokio::time::sleep;
use tracing::{Instrument, info_span};

use crate::telemetry::trace_calls;

/// The gateway's service.
#[rpcnet::service]
pub(crate) trait Shop {
    async fn buy(&self, item: String) -> Result<u64, HandlerError>;
}

#[rpcnet::service]
pub(crate) trait Orders {
    /// Places an order, and returns its number.
    async fn place(&self, item: String) -> Result<u64, HandlerError>;
}

#[rpcnet::service]
pub(crate) trait Stock {
    /// Returns how many pieces are left.
    #[rpc(idempotent)]
    async fn count(&self, item: String) -> u32;

    async fn reserve(&self, item: String);
}

/// A connection whose calls are traced.
type Traced = InterceptedChannel<Client, TraceCalls>;

struct Gateway {
    orders: OrdersClient<Traced>,
    stock: StockClient<Traced>,
}

impl Shop for Gateway {
    async fn buy(&self, item: String) -> Result<u64, HandlerError> {
        match self.stock.count(item.clone()).await? {
            0 => Err(HandlerError::conflict("sold out")),
            _ => Ok(self.orders.place(item).await?),
        }
    }
}

struct MyOrders {
    stock: StockClient<Traced>,
}

impl Orders for MyOrders {
    async fn place(&self, item: String) -> Result<u64, HandlerError> {
        self.stock.reserve(item).await?;
        // Spans that the handler creates belong to the trace of the call.
        sleep(Duration::from_millis(5)).instrument(info_span!("write to the database")).await;
        Ok(1)
    }
}

struct MyStock;

impl Stock for MyStock {
    async fn count(&self, _item: String) -> u32 {
        3
    }

    async fn reserve(&self, _item: String) {
        sleep(Duration::from_millis(2)).await;
    }
}

/// Connects to a server. Calls over the connection are traced.
pub(crate) async fn connect(server: SocketAddr) -> anyhow::Result<Traced> {
    Ok(Client::connect(server, ClientConfig::development().build()?).await?.with_interceptor(trace_calls()))
}

/// Starts the server of a program. `needs` are the addresses of the services that it calls.
pub(crate) async fn serve(program: &str, needs: &[SocketAddr]) -> anyhow::Result<Server> {
    let server = Server::builder(ServerConfig::development().build()?).interceptor(trace_calls());
    let server = match (program, needs) {
        ("gateway", &[orders, stock]) => {
            let (orders, stock) = (OrdersClient::new(connect(orders).await?), StockClient::new(connect(stock).await?));
            server.service(ShopServer::new(Gateway { orders, stock }))
        }
        ("orders", &[stock]) => {
            server.service(OrdersServer::new(MyOrders { stock: StockClient::new(connect(stock).await?) }))
        }
        ("stock", []) => server.service(StockServer::new(MyStock)),
        _ => anyhow::bail!("unknown program `{program}`: run this example without arguments"),
    };
    Ok(server.start().await?)
}
