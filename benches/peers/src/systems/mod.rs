//! The measured systems, each with a good configuration for this benchmark.

mod bare_tls;
#[cfg(feature = "more-peers")]
mod connectrpc;
#[cfg(feature = "more-peers")]
mod irpc;
mod lane;
mod quic;
mod quic_service;
mod rpcnet;
#[cfg(feature = "grpc")]
mod rpcnet_grpc;
mod tarpc;
mod tls;
mod tonic;
mod udp;

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use clap::ValueEnum;
use futures::Stream;
use futures::stream::{BoxStream, Empty};
use serde::{Deserialize, Serialize};

use crate::certificates::CertificatePaths;
use crate::cli::{Layers, Work};
use crate::message::Message;
use crate::records::{Document, Embedding, Orders, Tick};
use crate::service::{Backend, Pace, Page, Query, Token};

pub(crate) use self::bare_tls::BareTls;
#[cfg(feature = "more-peers")]
pub(crate) use self::connectrpc::Connectrpc;
#[cfg(feature = "more-peers")]
pub(crate) use self::irpc::Irpc;
pub(crate) use self::quic::Quic;
pub(crate) use self::rpcnet::{OverQuic, OverReverse, OverTcp, OverUnix, Rpcnet, RpcnetCluster};
#[cfg(feature = "grpc")]
pub(crate) use self::rpcnet_grpc::RpcnetGrpc;
pub(crate) use self::tarpc::Tarpc;
pub(crate) use self::tonic::{DefaultTonic, Tonic};
pub(crate) use self::udp::Udp;

/// A measured system, which has a server and a client.
pub(crate) trait System: 'static {
    /// A client. Clones share its connection.
    type Client: Caller;

    /// Returns the number of worker threads of a multi-threaded server. `None` selects tokio's default, which the
    /// variable `TOKIO_WORKER_THREADS` sets.
    fn server_threads() -> Option<usize> {
        None
    }

    /// Starts a server on a free port, and returns its address. The server runs until the process ends.
    fn serve(setup: &Setup) -> impl Future<Output = Result<SocketAddr>>;

    /// Opens a connection.
    fn connect(server: SocketAddr, setup: &Setup) -> impl Future<Output = Result<Self::Client>> + Send;

    /// Returns a backend that balances its calls among `workers`.
    fn balance(_workers: &[SocketAddr], _: &Setup) -> impl Future<Output = Result<Backend>> {
        async { bail!("directors are not supported") }
    }

    /// Starts a director that forwards its calls to workers that dial in, and returns its address.
    fn direct(_: &Setup) -> impl Future<Output = Result<SocketAddr>> {
        async { bail!("directors are not supported") }
    }

    /// Starts a worker that connects to `director`.
    fn dial_in(_director: SocketAddr, _: &Setup) -> impl Future<Output = Result<()>> {
        async { bail!("directors are not supported") }
    }
}

/// The calls that a system's client can make. By default, only `echo` and `compute` are supported.
pub(crate) trait Caller: Clone + Send + Sync + 'static {
    /// Sends a message, which the server returns.
    fn echo(&mut self, message: Message) -> impl Future<Output = Result<Message>> + Send;

    /// Calls a handler that uses the given amount of processor time.
    fn compute(&mut self, micros: u64) -> impl Future<Output = Result<()>> + Send;

    /// Sends a message and returns the length of its payload.
    fn upload(&mut self, _: Message) -> impl Future<Output = Result<u64>> + Send {
        async { bail!("uploads are not supported") }
    }

    /// Requests a message with a payload of `bytes` bytes.
    fn download(&mut self, _bytes: u64) -> impl Future<Output = Result<Message>> + Send {
        async { bail!("downloads are not supported") }
    }

    /// Requests an endless stream of messages with a payload of `bytes` bytes.
    fn items(
        &mut self,
        _bytes: u64,
    ) -> impl Future<Output = Result<impl Stream<Item = Result<Message>> + Send>> + Send {
        async { Err::<Empty<Result<Message>>, _>(anyhow!("streams are not supported")) }
    }

    /// Sends a list of orders, which the server returns.
    fn orders(&mut self, _: Orders) -> impl Future<Output = Result<Orders>> + Send {
        async { bail!("typed messages are not supported") }
    }

    /// Sends a document, which the server returns.
    fn document(&mut self, _: Document) -> impl Future<Output = Result<Document>> + Send {
        async { bail!("typed messages are not supported") }
    }

    /// Sends a list of numbers, which the server returns.
    fn embedding(&mut self, _: Embedding) -> impl Future<Output = Result<Embedding>> + Send {
        async { bail!("typed messages are not supported") }
    }

    /// Requests an endless stream of small structs.
    fn ticks(&mut self) -> impl Future<Output = Result<impl Stream<Item = Result<Tick>> + Send>> + Send {
        async { Err::<Empty<Result<Tick>>, _>(anyhow!("typed messages are not supported")) }
    }

    /// Calls a handler that waits for its backend.
    fn find(&mut self, _: Query) -> impl Future<Output = Result<Page>> + Send {
        async { bail!("the ordinary service is not supported") }
    }

    /// Requests an endless stream of tokens.
    fn tokens(&mut self, _: Pace) -> impl Future<Output = Result<BoxStream<'static, Result<Token>>>> + Send {
        async { bail!("streams are not supported") }
    }
}

/// The measurement parameters that the server and the client share.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// The PEM files of this run.
    pub(crate) certificates: CertificatePaths,
    /// The local address with port 0, so that the system selects a free port.
    pub(crate) local: SocketAddr,
    /// The path MTU in bytes, if the system supports it. `None` for the default.
    pub(crate) mtu: Option<u16>,
    /// The kind of calls, for systems whose configuration depends on it.
    pub(crate) work: Work,
    /// The maximum payload size in bytes, if it exceeds the default limits of the systems.
    pub(crate) max_payload_bytes: Option<u64>,
    /// The layers around the server's handlers, for rpcnet and tonic.
    pub(crate) layers: Option<Layers>,
    /// The timeout of rpcnet's and tonic's calls. `None` for the default.
    pub(crate) timeout: Option<Duration>,
    /// The limit of concurrent calls at the server, for rpcnet and tonic.
    pub(crate) limit: Option<Limit>,
}

/// A server's limit of concurrent calls.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    /// rpcnet has this many slots for `find`. tonic refuses further calls of any method.
    Fixed(usize),
    /// rpcnet learns the number of slots for `find`.
    Learned,
}

/// The name of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SystemName {
    /// rpcnet over QUIC.
    Rpcnet,
    /// rpcnet with busy polling on both sides.
    #[serde(rename = "rpcnet-busy")]
    RpcnetBusy,
    /// rpcnet over TCP with TLS.
    #[serde(rename = "rpcnet-tcp")]
    RpcnetTcp,
    /// rpcnet over a Unix socket.
    #[serde(rename = "rpcnet-unix")]
    RpcnetUnix,
    /// rpcnet over a QUIC connection that the called side has opened.
    #[serde(rename = "rpcnet-reverse")]
    RpcnetReverse,
    /// rpcnet over QUIC, through a `ClusterClient` with one worker.
    #[serde(rename = "rpcnet-cluster")]
    RpcnetCluster,
    /// tonic's client, and an rpcnet server behind its gRPC gateway with TLS.
    #[cfg(feature = "grpc")]
    #[serde(rename = "rpcnet-grpc")]
    RpcnetGrpc,
    /// tonic, with gRPC over HTTP/2 and TLS.
    Tonic,
    /// tonic with its default windows and limits.
    #[serde(rename = "tonic-default")]
    TonicDefault,
    /// tarpc, with bincode over TLS.
    Tarpc,
    /// irpc, with postcard over QUIC.
    #[cfg(feature = "more-peers")]
    Irpc,
    /// connectrpc, with gRPC over HTTP/2 and TLS.
    #[cfg(feature = "more-peers")]
    Connectrpc,
    /// Unencrypted UDP datagrams, as a lower bound for the latency.
    Udp,
    /// Streams of rpcnet's QUIC library without a framework, as an upper bound for the throughput.
    Quic,
    /// A TLS socket without a framework, as an upper bound for one call at a time.
    Tls,
}

impl SystemName {
    /// Returns whether the system is a framework, and not a lower or upper bound for the comparison.
    pub(crate) fn is_framework(self) -> bool {
        !matches!(self, Self::Udp | Self::Quic | Self::Tls)
    }

    /// Returns whether the system is rpcnet, on any carrier.
    pub(crate) fn is_rpcnet(self) -> bool {
        matches!(self, Self::Rpcnet | Self::RpcnetTcp | Self::RpcnetUnix | Self::RpcnetReverse | Self::RpcnetCluster)
    }

    /// Returns the frameworks. The first one is the reference.
    pub(crate) fn frameworks() -> Vec<Self> {
        vec![
            Self::Rpcnet,
            Self::RpcnetTcp,
            Self::Tonic,
            Self::Tarpc,
            #[cfg(feature = "more-peers")]
            Self::Irpc,
            #[cfg(feature = "more-peers")]
            Self::Connectrpc,
        ]
    }
}

/// Runs `$body` with `$S` as the type of the named system.
macro_rules! with_system {
    ($name:expr, $S:ident => $body:expr) => {
        match $name {
            $crate::systems::SystemName::Rpcnet => {
                type $S = $crate::systems::Rpcnet<$crate::systems::OverQuic<0>>;
                $body
            }
            $crate::systems::SystemName::RpcnetBusy => {
                // Polls for 200 us, which is longer than a call over loopback takes, even if the other side sleeps.
                type $S = $crate::systems::Rpcnet<$crate::systems::OverQuic<200>>;
                $body
            }
            $crate::systems::SystemName::RpcnetTcp => {
                type $S = $crate::systems::Rpcnet<$crate::systems::OverTcp>;
                $body
            }
            $crate::systems::SystemName::RpcnetUnix => {
                type $S = $crate::systems::Rpcnet<$crate::systems::OverUnix>;
                $body
            }
            $crate::systems::SystemName::RpcnetReverse => {
                type $S = $crate::systems::Rpcnet<$crate::systems::OverReverse>;
                $body
            }
            $crate::systems::SystemName::RpcnetCluster => {
                type $S = $crate::systems::RpcnetCluster;
                $body
            }
            #[cfg(feature = "grpc")]
            $crate::systems::SystemName::RpcnetGrpc => {
                type $S = $crate::systems::RpcnetGrpc;
                $body
            }
            $crate::systems::SystemName::Tonic => {
                type $S = $crate::systems::Tonic;
                $body
            }
            $crate::systems::SystemName::TonicDefault => {
                type $S = $crate::systems::DefaultTonic;
                $body
            }
            $crate::systems::SystemName::Tarpc => {
                type $S = $crate::systems::Tarpc;
                $body
            }
            #[cfg(feature = "more-peers")]
            $crate::systems::SystemName::Irpc => {
                type $S = $crate::systems::Irpc;
                $body
            }
            #[cfg(feature = "more-peers")]
            $crate::systems::SystemName::Connectrpc => {
                type $S = $crate::systems::Connectrpc;
                $body
            }
            $crate::systems::SystemName::Udp => {
                type $S = $crate::systems::Udp;
                $body
            }
            $crate::systems::SystemName::Quic => {
                type $S = $crate::systems::Quic;
                $body
            }
            $crate::systems::SystemName::Tls => {
                type $S = $crate::systems::BareTls;
                $body
            }
        }
    };
}
pub(crate) use with_system;
