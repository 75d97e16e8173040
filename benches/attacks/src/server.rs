//! The server under attack, with default settings.

use std::{future::pending, net::Ipv4Addr, time::Duration};

use anyhow::Result;
use bytes::Bytes;
use rpcnet::{prelude::*, stream};
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;

use crate::cli::Carrier;

/// The message that a server process prints when it is ready.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ready {
    pub(crate) port: u16,
}

/// The methods under attack.
#[rpcnet::service]
pub(crate) trait Victim {
    /// Returns its argument.
    async fn echo(&self, data: Bytes) -> Result<Bytes, String>;
    /// Never responds.
    async fn never(&self) -> Result<(), String>;
    /// Keeps its argument, and never responds.
    async fn keep(&self, data: Bytes) -> Result<(), String>;
    /// Returns `bytes` bytes.
    async fn download(&self, bytes: u64) -> Result<Bytes, String>;
    /// Returns the number of lists.
    async fn count(&self, lists: Vec<Vec<u64>>) -> Result<u64, String>;
    /// Panics.
    async fn panic(&self) -> Result<(), String>;
    /// Returns an endless stream of items of `bytes` bytes each.
    async fn items(&self, bytes: u64) -> Result<impl Stream<Item = Result<Bytes, String>>, String>;
    /// Never reads the request stream.
    async fn ignore(&self, chunks: Streaming<Bytes>) -> Result<(), String>;
}

struct Handler;

impl Victim for Handler {
    async fn echo(&self, data: Bytes) -> Result<Bytes, String> {
        Ok(data)
    }

    async fn never(&self) -> Result<(), String> {
        pending().await
    }

    async fn keep(&self, _data: Bytes) -> Result<(), String> {
        pending().await
    }

    async fn download(&self, bytes: u64) -> Result<Bytes, String> {
        Ok(vec![7; bytes.min(BYTES_MAX) as usize].into())
    }

    async fn count(&self, lists: Vec<Vec<u64>>) -> Result<u64, String> {
        Ok(lists.len() as u64)
    }

    async fn panic(&self) -> Result<(), String> {
        panic!("a handler under attack panics")
    }

    async fn items(&self, bytes: u64) -> Result<impl Stream<Item = Result<Bytes, String>>, String> {
        Ok(stream::repeat_with(move || Ok(vec![7; bytes.min(BYTES_MAX) as usize].into())))
    }

    async fn ignore(&self, chunks: Streaming<Bytes>) -> Result<(), String> {
        tokio::time::sleep(Duration::from_secs(3600)).await;
        drop(chunks);
        Ok(())
    }
}

/// Runs the server until the parent process stops it. Log lines go to standard output, panics to standard error.
pub(crate) fn run(carrier: Carrier) -> Result<()> {
    tracing_subscriber::fmt().with_ansi(false).with_max_level(tracing_subscriber::filter::LevelFilter::INFO).init();
    crate::exit_with_parent();
    Runtime::new()?.block_on(async {
        let config = ServerConfig::builder()
            .with_bind_addr((Ipv4Addr::LOCALHOST, 0))
            .with_cert_and_key(format!("{CERTIFICATES}/server.pem"), format!("{CERTIFICATES}/server-key.pem"))
            .with_memory_budget(MEMORY_BUDGET)
            .with_tcp_fallback(carrier == Carrier::Tcp)
            .build()?;
        let server = Server::builder(config).service(VictimServer::new(Handler)).start().await?;
        crate::say(&Ready { port: server.local_addr().port() })?;
        pending().await
    })
}

/// The smallest default, so that the results do not depend on the machine's memory.
const MEMORY_BUDGET: usize = 128 << 20;

/// The project's development certificates.
pub(crate) const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../certs");

/// The default maximum message size, minus space for the header.
const BYTES_MAX: u64 = 4 * 1024 * 1024 - 64;
