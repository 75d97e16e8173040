//! The peer of the HTTP gateway.

use std::collections::HashMap;

use axum::{Json, Router, extract::DefaultBodyLimit, response::sse, routing::post, serve::ListenerExt};
use bytes::Bytes;
use futures::StreamExt;
use interfaces::{
    echo::{File, Record, ticks},
    extra::{Action, Login, Preferences},
};
use serde::Deserialize;
use tokio::net::TcpListener;

use crate::{ANY_PORT, MAX_REQUEST_SIZE};

#[derive(Deserialize)]
struct Arguments<T> {
    value: T,
}

async fn echo<T>(Json(arguments): Json<Arguments<T>>) -> Json<T> {
    Json(arguments.value)
}

/// Starts the server, and returns its port.
pub async fn start() -> anyhow::Result<u16> {
    let events = async |Json(count): Json<Arguments<u32>>| {
        sse::Sse::new(ticks(count.value).map(|tick| sse::Event::default().json_data(tick)))
    };
    let router = Router::new()
        .route("/Echo.small", post(echo::<Record>))
        .route("/Echo.records", post(echo::<Vec<Record>>))
        .route("/Echo.signed", post(echo::<Vec<Record>>))
        .route("/Echo.prices", post(echo::<HashMap<String, f64>>))
        .route("/Echo.document", post(echo::<serde_json::Value>))
        .route("/Echo.text", post(echo::<String>))
        .route("/Echo.file", post(echo::<File>))
        .route("/Echo.floats", post(echo::<Vec<f32>>))
        .route("/Echo.ticks", post(events))
        .route("/Extra.event", post(echo::<Action>))
        .route("/Extra.labels", post(echo::<Vec<String>>))
        .route("/Extra.settings", post(echo::<Preferences>))
        .route("/Extra.session", post(echo::<Login>))
        .route("/Extra.events", post(echo::<Vec<Action>>))
        .route("/Extra.counters", post(echo::<HashMap<u32, u32>>))
        .route("/Extra.digests", post(echo::<Vec<Bytes>>))
        .route("/Extra.ids", post(echo::<Vec<u64>>))
        .layer(DefaultBodyLimit::max(MAX_REQUEST_SIZE));
    let listener = TcpListener::bind(ANY_PORT).await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(axum::serve(listener.tap_io(|socket| drop(socket.set_nodelay(true))), router).into_future());
    Ok(port)
}
