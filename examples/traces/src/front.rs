//! The HTTP server in front of the shop, and a customer's request to it.

use std::net::{Ipv4Addr, SocketAddr};

use axum::{
    Router,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry_http::HeaderExtractor;
use opentelemetry_sdk::propagation::BaggagePropagator;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tracing::{Instrument, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

use crate::shop::{self, OrdersClient};

/// Starts the server, and returns its address.
pub(crate) async fn serve(orders: SocketAddr) -> anyhow::Result<SocketAddr> {
    let orders = OrdersClient::new(shop::connect(orders).await?);
    let buy = async move |headers: HeaderMap, item: String| {
        // A tracing layer for axum does this for all routes.
        let span = info_span!("POST /buy", otel.kind = "server");
        let _ = span.set_parent(BaggagePropagator::new().extract(&HeaderExtractor(&headers)));
        let order = async { orders.place(item).await }.instrument(span).await;
        order.map(|number| number.to_string()).map_err(|_| StatusCode::BAD_GATEWAY)
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, Router::new().route("/buy", post(buy))).into_future());
    Ok(address)
}

/// Buys a teapot for the tenant `blue`.
pub(crate) async fn buy(front: SocketAddr) -> anyhow::Result<()> {
    let mut stream = TcpStream::connect(front).await?;
    stream.write_all(b"POST /buy HTTP/1.0\r\nbaggage: tenant=blue\r\ncontent-length: 6\r\n\r\nteapot").await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    anyhow::ensure!(response.starts_with("HTTP/1.0 200"), "the order has failed: {response}");
    Ok(())
}
