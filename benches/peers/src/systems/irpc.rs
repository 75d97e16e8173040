//! irpc, with postcard over its QUIC library noq.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use futures::{Stream, StreamExt};
use irpc::channel::{mpsc, oneshot};
use irpc::rpc::read_request;
use irpc::{Client, WithChannels, rpc_requests};
use noq::congestion::CubicConfig;
use noq::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use noq::{ClientConfig, Connection, Endpoint, EndpointConfig, MtuDiscoveryConfig, ServerConfig, TransportConfig};
use serde::{Deserialize, Serialize};

use super::{Caller, Setup, System, tls};
use crate::certificates::SERVER_NAME;
use crate::message::{Items, Message, compute, payload};

/// The requests of the service, with the types of their responses.
#[rpc_requests(message = Request)]
#[derive(Debug, Serialize, Deserialize)]
enum Protocol {
    #[rpc(tx = oneshot::Sender<Message>)]
    Echo(Message),
    #[rpc(tx = oneshot::Sender<u64>)]
    Compute(Compute),
    #[rpc(tx = oneshot::Sender<u64>)]
    Upload(Upload),
    #[rpc(tx = oneshot::Sender<Message>)]
    Download(Download),
    #[rpc(tx = mpsc::Sender<Message>)]
    Items(ItemsOf),
}

#[derive(Debug, Serialize, Deserialize)]
struct Compute(u64);

#[derive(Debug, Serialize, Deserialize)]
struct Upload(Message);

#[derive(Debug, Serialize, Deserialize)]
struct Download(u64);

#[derive(Debug, Serialize, Deserialize)]
struct ItemsOf(u64);

/// irpc 1 over noq 1.
pub(crate) struct Irpc;

impl System for Irpc {
    type Client = IrpcClient;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        let tls = tls::server(&setup.certificates)?;
        let mut config = ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(tls)?));
        config.transport_config(transport());
        let endpoint = endpoint(setup, Some(config))?;
        let address = endpoint.local_addr()?;
        tokio::spawn(async move {
            while let Some(incoming) = endpoint.accept().await {
                tokio::spawn(async move {
                    if let Err(error) = serve_connection(incoming.await).await {
                        eprintln!("irpc's server lost a connection: {error:#}");
                    }
                });
            }
        });
        Ok(address)
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<IrpcClient> {
        let tls = tls::client(&setup.certificates)?;
        let mut config = ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
        config.transport_config(transport());
        let endpoint = endpoint(setup, None)?;
        let connection = endpoint.connect_with(config, server, SERVER_NAME)?.await.context("connecting with irpc")?;
        Ok(IrpcClient { client: Client::boxed(connection), _endpoint: endpoint })
    }
}

/// A connection and the endpoint that drives it.
#[derive(Clone)]
pub(crate) struct IrpcClient {
    client: Client<Protocol>,
    _endpoint: Endpoint,
}

impl Caller for IrpcClient {
    async fn echo(&mut self, message: Message) -> Result<Message> {
        Ok(self.client.rpc(message).await?)
    }

    async fn compute(&mut self, micros: u64) -> Result<()> {
        ensure!(self.client.rpc(Compute(micros)).await? == micros, "response to another call");
        Ok(())
    }

    async fn upload(&mut self, message: Message) -> Result<u64> {
        Ok(self.client.rpc(Upload(message)).await?)
    }

    async fn download(&mut self, bytes: u64) -> Result<Message> {
        Ok(self.client.rpc(Download(bytes)).await?)
    }

    async fn items(&mut self, bytes: u64) -> Result<impl Stream<Item = Result<Message>> + Send> {
        let items = self.client.server_streaming(ItemsOf(bytes), ITEMS_BUFFERED).await?;
        Ok(items.into_stream().map(|item| Ok(item?)))
    }
}

/// Handles the requests of a connection. Echo requests are handled on the task of the connection, as in irpc's example
/// with shared state. Every other request gets its own task.
async fn serve_connection(connection: Result<Connection, noq::ConnectionError>) -> Result<()> {
    let connection = connection?;
    while let Some(request) = read_request::<Protocol>(&connection).await? {
        match request {
            Request::Echo(WithChannels { inner, tx, .. }) => tx.send(inner).await?,
            other => drop(tokio::spawn(handle(other))),
        }
    }
    Ok(())
}

async fn handle(request: Request) -> Result<()> {
    match request {
        Request::Echo(WithChannels { inner, tx, .. }) => tx.send(inner).await?,
        Request::Compute(WithChannels { inner: Compute(micros), tx, .. }) => {
            compute(micros);
            tx.send(micros).await?;
        }
        Request::Upload(WithChannels { inner: Upload(message), tx, .. }) => {
            tx.send(message.payload.len() as u64).await?;
        }
        Request::Download(WithChannels { inner: Download(bytes), tx, .. }) => {
            tx.send(Message { id: 0, payload: payload(bytes) }).await?;
        }
        Request::Items(WithChannels { inner: ItemsOf(bytes), tx, .. }) => {
            for item in Items::of(bytes) {
                tx.send(item).await?;
            }
        }
    }
    Ok(())
}

/// Opens a socket that accepts packets of 16,000 bytes.
fn endpoint(setup: &Setup, server: Option<ServerConfig>) -> Result<Endpoint> {
    let mut config = EndpointConfig::default();
    config.max_udp_payload_size(PACKET_BYTES)?;
    let socket = std::net::UdpSocket::bind(setup.local)?;
    Ok(Endpoint::new(config, server, socket, Arc::new(noq::TokioRuntime))?)
}

/// Returns the transport settings for both sides: the packet size that rpcnet uses on loopback, and enough streams,
/// since each call has its own.
fn transport() -> Arc<TransportConfig> {
    let mut mtu_discovery = MtuDiscoveryConfig::default();
    mtu_discovery.upper_bound(PACKET_BYTES);
    let mut congestion = CubicConfig::default();
    congestion.initial_window(INITIAL_WINDOW_BYTES);
    let mut transport = TransportConfig::default();
    transport
        .initial_mtu(PACKET_BYTES)
        .mtu_discovery_config(Some(mtu_discovery))
        .congestion_controller_factory(Arc::new(congestion))
        .max_concurrent_bidi_streams(STREAMS_MAX.into());
    Arc::new(transport)
}

const PACKET_BYTES: u16 = 16_000;
// The initial congestion window. The default is smaller than one packet of `PACKET_BYTES`.
const INITIAL_WINDOW_BYTES: u64 = 10 * PACKET_BYTES as u64;
const STREAMS_MAX: u32 = 8_192;
const ITEMS_BUFFERED: usize = 64;
