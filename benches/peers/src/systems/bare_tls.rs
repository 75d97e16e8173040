//! A TLS socket without a framework, with one call at a time. It shows the cost of encryption and of the kernel.
//!
//! A message is its length and its bytes. Requests do not contain the kind of call, which the server gets at its start.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use bytes::{Buf, Bytes};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Caller, Setup, System, tls};
use crate::certificates::SERVER_NAME;
use crate::cli::Work;
use crate::message::{Message, payload};
use crate::service::{self, Page, Query};

/// tokio-rustls on tokio's sockets.
pub(crate) struct BareTls;

impl System for BareTls {
    type Client = TlsClient;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        let acceptor = TlsAcceptor::from(Arc::new(tls::server(&setup.certificates)?));
        let listener = TcpListener::bind(setup.local).await?;
        let address = listener.local_addr()?;
        let work = setup.work;
        tokio::spawn(async move {
            while let Ok((tcp, _)) = listener.accept().await {
                // Each connection ends with an error, when its client exits.
                tokio::spawn(answer_all(tcp, acceptor.clone(), work));
            }
        });
        Ok(address)
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<TlsClient> {
        let tcp = TcpStream::connect(server).await?;
        tcp.set_nodelay(true)?;
        let connector = TlsConnector::from(Arc::new(tls::client(&setup.certificates)?));
        let socket = connector.connect(SERVER_NAME.try_into()?, tcp).await?;
        Ok(TlsClient(Arc::new(Mutex::new(socket))))
    }
}

async fn answer_all(tcp: TcpStream, acceptor: TlsAcceptor, work: Work) -> Result<()> {
    tcp.set_nodelay(true)?;
    let mut socket = acceptor.accept(tcp).await?;
    loop {
        let mut request = read(&mut socket).await?;
        let response = match work {
            Work::Upload => number(request.len() as u64),
            Work::Download => payload(request.try_get_u64()?),
            Work::Find => bincode::serialize(&service::find(bincode::deserialize(&request)?).await)?.into(),
            _ => request,
        };
        write(&mut socket, response).await?;
    }
}

/// A connection, on which concurrent calls wait for each other.
#[derive(Clone)]
pub(crate) struct TlsClient(Arc<Mutex<TlsStream<TcpStream>>>);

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
        Ok(self.call(message.payload).await?.try_get_u64()?)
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

fn number(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}
