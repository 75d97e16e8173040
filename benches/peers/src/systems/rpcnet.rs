//! rpcnet, with the typed client and handler trait that its `service` macro generates.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, Error, Result, ensure};
use futures::stream::BoxStream;
use rpcnet::interceptors::{Call, TraceCalls};
use rpcnet::metrics::CallMetrics;
use rpcnet::prelude::*;
use rpcnet::{Channel, RpcError, ServerBuilder, ServerConfigBuilder, Target, stream, transport::Carrier};
use rpcnet_admin::Metrics;
use rpcnet_cluster::{ClusterChannel, ClusterClient, DialIn, DialInWorkers, Filter, StaticWorkers};
use serde::{Deserialize, Serialize};

use super::{Caller, Limit, Setup, System};
use crate::certificates::SERVER_NAME;
use crate::cli::Layers;
use crate::message::{Items, Message, compute, payload};
use crate::records::{Document, Embedding, Orders, Tick};
use crate::service::{self, Backend, Pace, Page, Query, Token};

/// The service definition for rpcnet.
#[rpcnet::service]
pub(crate) trait Echo {
    /// Returns the message.
    async fn echo(&self, message: Message) -> Result<Message, EchoError>;
    /// Uses the given amount of processor time.
    async fn compute(&self, micros: u64) -> Result<u64, EchoError>;
    /// Returns the length of the message's payload.
    async fn upload(&self, message: Message) -> Result<u64, EchoError>;
    /// Returns a message with a payload of `bytes` bytes.
    async fn download(&self, bytes: u64) -> Result<Message, EchoError>;
    /// Returns an endless stream of messages with a payload of `bytes` bytes.
    async fn items(&self, bytes: u64) -> Result<impl Stream<Item = Result<Message, EchoError>>, EchoError>;
    /// Returns the list of orders.
    async fn orders(&self, orders: Orders) -> Result<Orders, EchoError>;
    /// Returns the document.
    async fn document(&self, document: Document) -> Result<Document, EchoError>;
    /// Returns the list of numbers.
    async fn embedding(&self, embedding: Embedding) -> Result<Embedding, EchoError>;
    /// Returns an endless stream of small structs.
    async fn ticks(&self) -> Result<impl Stream<Item = Result<Tick, EchoError>>, EchoError>;
    /// Waits for the backend, and returns a page of articles.
    async fn find(&self, query: Query) -> Result<Page, EchoError>;
    /// Returns an endless stream of tokens.
    async fn tokens(&self, pace: Pace) -> Result<impl Stream<Item = Result<Token, EchoError>>, EchoError>;
}

/// The error type of the handler, which never fails.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum EchoError {}

/// rpcnet as a measured system, on the carrier `C`.
pub(crate) struct Rpcnet<C>(C);

/// A carrier and its settings.
pub(crate) trait Over: 'static {
    const CARRIER: Carrier;
    /// How long both sides poll for packets before they sleep.
    const BUSY_POLLING: Duration = Duration::ZERO;
    /// Whether the called side opens the connection.
    const IS_REVERSE: bool = false;
}

pub(crate) struct OverQuic<const BUSY_MICROS: u64>;
pub(crate) struct OverTcp;
pub(crate) struct OverUnix;
pub(crate) struct OverReverse;

impl<const BUSY_MICROS: u64> Over for OverQuic<BUSY_MICROS> {
    const CARRIER: Carrier = Carrier::Quic;
    const BUSY_POLLING: Duration = Duration::from_micros(BUSY_MICROS);
}

impl Over for OverTcp {
    const CARRIER: Carrier = Carrier::Tcp;
}

impl Over for OverUnix {
    const CARRIER: Carrier = Carrier::Unix;
}

impl Over for OverReverse {
    const CARRIER: Carrier = Carrier::Quic;
    const IS_REVERSE: bool = true;
}

/// Returns the path of the Unix socket, in the directory of this run.
fn socket_path(setup: &Setup) -> PathBuf {
    setup.certificates.key.with_file_name("rpcnet.sock")
}

pub(super) fn server_config<C: Over>(setup: &Setup) -> Result<ServerConfigBuilder> {
    let files = &setup.certificates;
    let mut config = ServerConfig::builder()
        .with_bind_addr(setup.local)
        .with_cert_and_key(files.certificate.as_path(), files.key.as_path())
        .with_busy_polling(C::BUSY_POLLING)
        .with_tcp_fallback(C::CARRIER == Carrier::Tcp);
    if C::CARRIER == Carrier::Unix {
        config = config.with_unix_socket(socket_path(setup));
    }
    if let Some(mtu) = setup.mtu {
        config = config.with_max_mtu(mtu);
    }
    if let Some(bytes) = setup.max_payload_bytes {
        config = config.with_max_message_size(message_bytes_max(bytes)?);
    }
    Ok(config)
}

fn client_config<C: Over>(setup: &Setup) -> Result<ClientConfig> {
    let mut config = ClientConfig::builder()
        .with_ca_cert(setup.certificates.authority.as_path())
        .with_server_name(SERVER_NAME)
        .with_busy_polling(C::BUSY_POLLING);
    if let Some(mtu) = setup.mtu {
        config = config.with_max_mtu(mtu);
    }
    if let Some(bytes) = setup.max_payload_bytes {
        config = config.with_max_message_size(message_bytes_max(bytes)?);
    }
    Ok(config.build()?)
}

fn with_slots(builder: ServerBuilder, setup: &Setup) -> ServerBuilder {
    match setup.limit {
        None => builder,
        Some(Limit::Fixed(count)) => builder.slots(count, ["Echo.find"]),
        Some(Limit::Learned) => builder.learned_slots(["Echo.find"]),
    }
}

/// Adds a method that makes `server` connect to the port in the request, on the caller's host.
fn with_dial(builder: ServerBuilder, server: &'static OnceLock<Server>, config: ClientConfig) -> ServerBuilder {
    builder.register("dial", move |port| {
        let (config, caller) = (config.clone(), rpcnet::Context::current().and_then(|call| call.peer_addr()));
        let dial = async move {
            let addr = SocketAddr::new(caller.context("no caller")?.ip(), str::from_utf8(&port)?.parse()?);
            // Leaks the client, so that it serves until the process ends.
            std::mem::forget(server.get().context("not started")?.connect(addr, config).await?);
            anyhow::Ok(port)
        };
        async { dial.await.map_err(|error| RpcError::application(error.to_string())) }
    })
}

/// Starts a server, and returns its client for a connection that `called` opens to it.
async fn connect_reverse<C: Over>(called: SocketAddr, setup: &Setup) -> Result<Client> {
    let calling = Server::builder(server_config::<C>(setup)?.with_calls_to_clients(true).build()?).start().await?;
    let control = Client::connect(called, client_config::<C>(setup)?).await?;
    control.call("dial", calling.local_addr().port().to_string()).await?;
    let peer = calling.wait_for_peer(|_| true).await.context("the server has stopped")?;
    std::mem::forget(calling);
    Ok(peer.client)
}

impl<C: Over> System for Rpcnet<C> {
    type Client = EchoClient;

    fn server_threads() -> Option<usize> {
        Some(rpcnet::runtime::server_worker_threads())
    }

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        // The server runs until the process ends.
        let slot: &'static OnceLock<Server> = Box::leak(Box::default());
        let (mut builder, service) = (Server::builder(server_config::<C>(setup)?.build()?), EchoServer::new(Handler));
        if C::IS_REVERSE {
            builder = with_dial(builder, slot, client_config::<C>(setup)?);
        }
        let builder = with_slots(builder, setup);
        let server = match setup.layers {
            None => builder.service(service).start().await?,
            Some(Layers::Interceptor) => builder.interceptor(read_metadata).service(service).start().await?,
            Some(Layers::Metrics) => {
                Metrics::install()?;
                builder.interceptor(CallMetrics::server()).service(service).start().await?
            }
            Some(Layers::Spans) => builder.interceptor(TraceCalls::default()).service(service).start().await?,
            Some(Layers::Everything) => {
                Metrics::install()?;
                let builder = builder.interceptor(TraceCalls::default()).interceptor(CallMetrics::server());
                builder.interceptor(read_metadata).service(service).start().await?
            }
        };
        Ok(slot.get_or_init(|| server).local_addr())
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<EchoClient> {
        if C::IS_REVERSE {
            return connect_reverse::<C>(server, setup).await.map(EchoClient::new);
        }
        let target = target::<C>(server, setup);
        let client = EchoClient::connect(target, client_config::<C>(setup)?).await.context("connecting with rpcnet")?;
        Ok(match setup.timeout {
            Some(timeout) => client.with_timeout(timeout),
            None => client,
        })
    }

    async fn balance(workers: &[SocketAddr], setup: &Setup) -> Result<Backend> {
        connect_cluster::<C>(workers, setup).await.map(Backend::next)
    }

    async fn direct(setup: &Setup) -> Result<SocketAddr> {
        let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        let config = server_config::<C>(setup)?.with_calls_to_clients(true).build()?;
        let builder = Server::builder(config).service(workers.service());
        let channel = ClusterClient::new(workers, client_config::<C>(setup)?).channel(Filter::any());
        let server = builder.service(EchoServer::forward(channel)).start().await?;
        Ok(Box::leak(Box::new(server)).local_addr())
    }

    async fn dial_in(director: SocketAddr, setup: &Setup) -> Result<()> {
        let builder = Server::builder(ServerConfig::without_port().build()?).service(EchoServer::new(Handler));
        let server = Box::leak(Box::new(with_slots(builder, setup).start().await?));
        let worker = DialIn::new("worker", client_config::<C>(setup)?).with_director(target::<C>(director, setup));
        worker.start(server)?;
        Ok(())
    }
}

fn target<C: Over>(server: SocketAddr, setup: &Setup) -> Target {
    match C::CARRIER {
        Carrier::Tcp => Target::from(format!("tcp://{server}")),
        Carrier::Unix => Target::unix(socket_path(setup)),
        _ => Target::from(server),
    }
}

async fn connect_cluster<C: Over>(workers: &[SocketAddr], setup: &Setup) -> Result<EchoClient<ClusterChannel>> {
    let source = StaticWorkers::from_targets(workers.iter().map(|worker| target::<C>(*worker, setup)));
    let channel = ClusterClient::new(source, client_config::<C>(setup)?).channel(Filter::any());
    channel.wait_for_workers(workers.len()).await.context("connecting to the workers")?;
    Ok(EchoClient::new(channel))
}

/// rpcnet over QUIC, with a `ClusterClient` in place of a `Client`.
pub(crate) struct RpcnetCluster;

impl System for RpcnetCluster {
    type Client = EchoClient<ClusterChannel>;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        Rpcnet::<OverQuic<0>>::serve(setup).await
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<Self::Client> {
        connect_cluster::<OverQuic<0>>(&[server], setup).await
    }
}

impl<C: Channel> Caller for EchoClient<C> {
    async fn echo(&mut self, message: Message) -> Result<Message> {
        Ok(Self::echo(self, message).await?)
    }

    async fn compute(&mut self, micros: u64) -> Result<()> {
        let answer = Self::compute(self, micros).await?;
        ensure!(answer == micros, "response to another call");
        Ok(())
    }

    async fn upload(&mut self, message: Message) -> Result<u64> {
        Ok(Self::upload(self, message).await?)
    }

    async fn download(&mut self, bytes: u64) -> Result<Message> {
        Ok(Self::download(self, bytes).await?)
    }

    async fn items(&mut self, bytes: u64) -> Result<impl Stream<Item = Result<Message>> + Send> {
        Ok(Self::items(self, bytes).await?.map(|item| item.map_err(Error::new)))
    }

    async fn orders(&mut self, orders: Orders) -> Result<Orders> {
        Ok(Self::orders(self, orders).await?)
    }

    async fn document(&mut self, document: Document) -> Result<Document> {
        Ok(Self::document(self, document).await?)
    }

    async fn embedding(&mut self, embedding: Embedding) -> Result<Embedding> {
        Ok(Self::embedding(self, embedding).await?)
    }

    async fn ticks(&mut self) -> Result<impl Stream<Item = Result<Tick>> + Send> {
        Ok(Self::ticks(self).await?.map(|item| item.map_err(Error::new)))
    }

    async fn find(&mut self, query: Query) -> Result<Page> {
        Ok(Self::find(self, query).await?)
    }

    async fn tokens(&mut self, pace: Pace) -> Result<BoxStream<'static, Result<Token>>> {
        Ok(Box::pin(Self::tokens(self, pace).await?.map(|item| item.map_err(Error::new))))
    }
}

/// Reads an entry of the metadata, like an interceptor that authenticates calls.
fn read_metadata(call: &mut Call) -> Result<(), RpcError> {
    match call.metadata().text("authorization") {
        Some("revoked") => Err(RpcError::unauthenticated("the token is revoked")),
        _ => Ok(()),
    }
}

pub(super) struct Handler;

impl Echo for Handler {
    async fn echo(&self, message: Message) -> Result<Message, EchoError> {
        Ok(message)
    }

    async fn compute(&self, micros: u64) -> Result<u64, EchoError> {
        compute(micros);
        Ok(micros)
    }

    async fn upload(&self, message: Message) -> Result<u64, EchoError> {
        Ok(message.payload.len() as u64)
    }

    async fn download(&self, bytes: u64) -> Result<Message, EchoError> {
        Ok(Message { id: 0, payload: payload(bytes) })
    }

    async fn items(&self, bytes: u64) -> Result<impl Stream<Item = Result<Message, EchoError>>, EchoError> {
        Ok(stream::iter(Items::of(bytes).map(Ok)))
    }

    async fn orders(&self, orders: Orders) -> Result<Orders, EchoError> {
        Ok(orders)
    }

    async fn document(&self, document: Document) -> Result<Document, EchoError> {
        Ok(document)
    }

    async fn embedding(&self, embedding: Embedding) -> Result<Embedding, EchoError> {
        Ok(embedding)
    }

    async fn ticks(&self) -> Result<impl Stream<Item = Result<Tick, EchoError>>, EchoError> {
        Ok(stream::iter((0..).map(|sequence| Ok(Tick::at(sequence)))))
    }

    async fn find(&self, query: Query) -> Result<Page, EchoError> {
        Ok(service::find(query).await)
    }

    async fn tokens(&self, pace: Pace) -> Result<impl Stream<Item = Result<Token, EchoError>>, EchoError> {
        Ok(service::tokens(pace).map(Ok))
    }
}

/// Returns the maximum message size for a payload, with space for the id and the field names.
fn message_bytes_max(payload_bytes: u64) -> Result<usize> {
    Ok(usize::try_from(payload_bytes)? + 1_024)
}
