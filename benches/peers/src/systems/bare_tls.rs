//! A TLS socket without a framework, with one call at a time. It shows the cost of encryption and of the kernel.
//!
//! A message is its length and its bytes. Requests do not contain the kind of call, which the server gets at its start.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Mutex;

use super::{Caller, Setup, System, tls};
use crate::cli::Work;
use crate::message::{Message, number, payload};
use crate::service::{self, Page, Query};

/// tokio-rustls on tokio's sockets.
pub(crate) struct BareTls;

impl System for BareTls {
    type Client = TlsClient;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        let work = setup.work;
        // Each connection ends with an error, when its client exits.
        tls::listen(setup, move |socket| answer_all(socket, work)).await
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<TlsClient> {
        let socket = tls::connect(server, setup).await?;
        Ok(TlsClient(Arc::new(Mutex::new(socket))))
    }
}

async fn answer_all(mut socket: tls::ServerSocket, work: Work) -> Result<()> {
    loop {
        let mut request = read(&mut socket).await?;
        let response = match work {
            Work::Upload => number(request.len() as u64),
            Work::Download => payload(request.try_get_u64_le()?),
            Work::Find => bincode::serialize(&service::find(bincode::deserialize(&request)?).await)?.into(),
            _ => request,
        };
        write(&mut socket, response).await?;
    }
}

/// A connection, on which concurrent calls wait for each other.
#[derive(Clone)]
pub(crate) struct TlsClient(Arc<Mutex<tls::ClientSocket>>);

impl TlsClient {
    async fn call(&self, request: Bytes) -> Result<Bytes> {
        let mut socket = self.0.lock().await;
        write(&mut *socket, request).await?;
        read(&mut *socket).await
    }
}

impl Caller for TlsClient {
    async fn echo(&mut self, message: Message) -> Result<Message> {
        Ok(Message { id: message.id, payload: self.call(message.payload).await? })
    }

    async fn compute(&mut self, _: u64) -> Result<()> {
        bail!("CPU-bound handlers are not supported")
    }

    async fn upload(&mut self, message: Message) -> Result<u64> {
        Ok(self.call(message.payload).await?.try_get_u64_le()?)
    }

    async fn download(&mut self, bytes: u64) -> Result<Message> {
        Ok(Message { id: 0, payload: self.call(number(bytes)).await? })
    }

    async fn find(&mut self, query: Query) -> Result<Page> {
        let page = self.call(bincode::serialize(&query)?.into()).await?;
        Ok(bincode::deserialize(&page)?)
    }
}

async fn write(socket: &mut (impl AsyncWrite + Unpin), message: Bytes) -> Result<()> {
    let length = (message.len() as u64).to_be_bytes();
    socket.write_all_buf(&mut Buf::chain(&length[..], message)).await?;
    Ok(socket.flush().await?)
}

async fn read(socket: &mut (impl AsyncRead + Unpin)) -> Result<Bytes> {
    let length = usize::try_from(socket.read_u64().await?)?;
    let mut message = Vec::with_capacity(length);
    while message.len() < length {
        ensure!(socket.read_buf(&mut message).await? > 0, "the connection has ended within a message");
    }
    Ok(message.into())
}
