//! Makes a number of small calls over one connection, for use with a profiler or an instruction counter.
//!
//! To exclude the startup cost, compare two runs with different numbers of calls:
//!
//! ```sh
//! cargo build --release -p rpcnet-admin --example unary_cost
//! valgrind --tool=callgrind target/release/examples/unary_cost 10000 64 64
//! valgrind --tool=callgrind target/release/examples/unary_cost 30000 64 64
//! ```
//!
//! The arguments are the number of calls, the number of calls in flight, and the payload size in bytes. An optional
//! fourth argument adds interceptors:
//!
//! - `server` or `client`: reads the metadata of each call on that side
//! - `attempts`: reads the metadata of each attempt at the client
//! - `traces`: creates a span for each call at the server
//! - `metrics`: records metrics at the server
//! - `all`: reads the metadata, records metrics and creates spans at the server

use std::{
    error::Error,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use rpcnet::{
    Channel, Client, ClientConfig, RpcError, Server, ServerConfig,
    interceptors::{Call, TraceCalls},
    metrics::CallMetrics,
};
use rpcnet_admin::Metrics;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

/// The message that is sent in both directions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    id: u64,
    payload: Bytes,
}

/// Returns requests unchanged.
#[rpcnet::service]
pub trait Echo {
    /// Returns the request.
    async fn echo(&self, message: Message) -> Message;
}

struct MyEcho;

impl Echo for MyEcho {
    async fn echo(&self, message: Message) -> Message {
        message
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let mut number = |otherwise: u64| arguments.next().map_or(Ok(otherwise), |text| text.parse());
    let (calls, in_flight, payload_bytes) = (number(10_000)?, number(64)?, number(64)?);
    let intercepted = std::env::args().nth(4).unwrap_or_default();

    let builder = Server::builder(ServerConfig::development().build()?);
    let server = match &*intercepted {
        "server" => builder.interceptor(read_metadata).service(EchoServer::new(MyEcho)).start().await?,
        "traces" => builder.interceptor(TraceCalls::default()).service(EchoServer::new(MyEcho)).start().await?,
        "metrics" => {
            // Without a recorder, the interceptor would record nothing.
            Metrics::install()?;
            builder.interceptor(CallMetrics::server()).service(EchoServer::new(MyEcho)).start().await?
        }
        "all" => {
            Metrics::install()?;
            let builder = builder.interceptor(read_metadata).interceptor(CallMetrics::server());
            builder.interceptor(TraceCalls::default()).service(EchoServer::new(MyEcho)).start().await?
        }
        _ => builder.service(EchoServer::new(MyEcho)).start().await?,
    };
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let message = Message { id: 0, payload: Bytes::from(vec![7; usize::try_from(payload_bytes)?]) };
    match &*intercepted {
        "client" => run(client.with_interceptor(read_metadata), message, calls, in_flight).await,
        "attempts" => run(client.with_attempt_interceptor(read_metadata), message, calls, in_flight).await,
        _ => run(client, message, calls, in_flight).await,
    }
    Ok(())
}

/// Reads the metadata, like an interceptor that authorizes calls. It rejects none of this program's calls.
fn read_metadata(call: &mut Call) -> Result<(), RpcError> {
    match call.metadata().text("authorization") {
        Some("revoked") => Err(RpcError::unauthenticated("the token is revoked")),
        _ => Ok(()),
    }
}

async fn run(channel: impl Channel, message: Message, calls: u64, in_flight: u64) {
    let client = EchoClient::new(channel);
    let next = Arc::new(AtomicU64::new(0));
    let mut callers = JoinSet::new();
    for _ in 0..in_flight {
        let (client, message, next) = (client.clone(), message.clone(), Arc::clone(&next));
        callers.spawn(async move {
            loop {
                let id = next.fetch_add(1, Ordering::Relaxed);
                if id >= calls {
                    return;
                }
                let answer = client.echo(Message { id, ..message.clone() }).await;
                assert_eq!(answer.map(|answer| answer.id).ok(), Some(id));
            }
        });
    }
    callers.join_all().await;
}
