//! Starts the servers of a column, and connects its caller.

use std::{future::ready, io, path::PathBuf, sync::Arc};

use rpcnet::{
    AnyChannel, Channel, Client, InProcess, PeerIdentity, Server, ServerBuilder, ServerConfig, ServerConfigBuilder,
    Service, Target, metrics::CallMetrics, transport::Carrier,
};
use rpcnet_cluster::{ClusterClient, StaticWorkers, WorkerInfo};
use tempfile::TempDir;

use crate::{
    callers::{Caller, GrpcCaller, HttpCaller},
    columns::{Column, Director, Entrance},
    log::Log,
    rig::until,
    service::{Handler, Method, WordsClient, WordsServer},
    sessions::{Login, Sessions},
    settings::{self, MEMBER, MEMORY_BUDGET, MESSAGE_BYTES_MAX, SLOTS},
};

const PIPE_BYTES: usize = 64 * 1024;

/// The servers of a column, which run until this is dropped.
pub(crate) struct Servers {
    column: Column,
    /// The worker, followed by the directors in front of it. Empty for `InProcess`.
    pub(crate) chain: Vec<Arc<Server>>,
    /// The server that makes reverse calls, and the connection to it.
    hub: Option<(Server, Client)>,
    directory: TempDir,
    pub(crate) sessions: Sessions,
}

impl Servers {
    pub(crate) async fn start(column: Column, login: Login, handler: &Handler) -> (Self, Box<dyn Caller>) {
        let directory = tempfile::tempdir().expect("a directory");
        let sessions = Sessions { login, ended: Log::default() };
        let mut servers = Self { column, chain: Vec::new(), hub: None, directory, sessions };
        if column.entrance != Entrance::InProcess {
            servers.add_worker(handler).await;
        }
        for &director in column.directors.iter().rev() {
            servers.add_director(director).await;
        }
        let caller = servers.caller(handler).await;
        (servers, caller)
    }

    pub(crate) fn worker(&self) -> &Server {
        self.chain.first().expect("a column with a server")
    }

    /// Returns the server that a call reaches first.
    pub(crate) fn front(&self) -> &Arc<Server> {
        self.chain.last().expect("a column with a server")
    }

    /// Returns the builder for the next server of the chain.
    fn builder(&self, config: ServerConfigBuilder) -> ServerBuilder {
        let builder = Server::builder(built(config));
        if self.sessions.login == Login::NotRequired {
            return builder;
        }
        let builder = builder.public([Method::Persistent.full_name()]);
        if self.chain.len() < self.column.directors.len() {
            return builder.trusted_directors([MEMBER]);
        }
        let sessions = self.sessions.clone();
        builder.authenticate(move |caller| sessions.clone().find(caller))
    }

    async fn add_worker(&mut self, handler: &Handler) {
        let config = self.config().with_max_message_size(MESSAGE_BYTES_MAX).with_memory_budget(MEMORY_BUDGET);
        let mut builder = self.builder(config).service(service(handler));
        if self.column.has_slots {
            builder = builder.slots(SLOTS, ["Words"]);
        }
        self.chain.push(Arc::new(builder.start().await.expect("a worker")));
    }

    async fn add_director(&mut self, director: Director) {
        let builder = self.builder(self.config());
        let builder = match director {
            Director::Client => builder.service(WordsServer::forward(self.connect(Carrier::Tcp).await)),
            Director::ServerChannel => builder.service(WordsServer::forward(self.front().channel())),
            Director::Cluster => {
                let workers = StaticWorkers::new([WorkerInfo::at(self.front().local_addr())]);
                let channel = ClusterClient::new(workers, settings::client()).channel("");
                until(|| channel.connected_count() == 1).await;
                builder.service(WordsServer::forward(channel))
            }
        };
        self.chain.push(Arc::new(builder.start().await.expect("a director")));
    }

    async fn caller(&mut self, handler: &Handler) -> Box<dyn Caller> {
        match self.column.entrance {
            Entrance::Connection(carrier) => self.typed(self.connect(carrier).await),
            Entrance::Reverse => {
                let channel = self.connect_in_reverse().await;
                self.typed(channel)
            }
            Entrance::InProcess => {
                let channel = InProcess::new(service(handler)).with_peer_identity(PeerIdentity::new([MEMBER]));
                self.typed(channel)
            }
            Entrance::ServerChannel => self.typed(self.front().channel()),
            Entrance::Http if self.column.hides_channel() => {
                Box::new(HttpCaller::start(AnyChannel::new(self.front().channel())).await)
            }
            Entrance::Http => Box::new(HttpCaller::start(self.front().channel()).await),
            Entrance::Grpc => Box::new(GrpcCaller::start(self.front().channel(), built(self.config())).await),
        }
    }

    fn typed(&self, channel: impl Channel) -> Box<dyn Caller> {
        match self.column.hides_channel() {
            true => Box::new(WordsClient::new(AnyChannel::new(channel))),
            false => Box::new(WordsClient::new(channel)),
        }
    }

    async fn connect(&self, carrier: Carrier) -> Client {
        let addr = self.front().local_addr();
        let target = match carrier {
            Carrier::Quic => addr.into(),
            Carrier::Tcp => format!("tcp://{addr}").into(),
            Carrier::WebSocket => format!("wss://{addr}/rpc").into(),
            Carrier::Unix => Target::unix(self.unix_socket()),
            Carrier::Stream => pipes_to(Arc::clone(self.front())),
            other => panic!("no target for the carrier {other}"),
        };
        let client = Client::connect(target, settings::client()).await.expect("a connection");
        assert_eq!(client.carrier(), carrier);
        client
    }

    async fn connect_in_reverse(&mut self) -> Client {
        let hub = Server::builder(built(self.config().with_calls_to_clients(true))).start().await.expect("a hub");
        let connection = self.front().connect(hub.local_addr(), settings::client()).await.expect("a connection");
        let peer = hub.wait_for_peer(|_| true).await.expect("a running hub");
        self.hub = Some((hub, connection));
        peer.client
    }

    fn config(&self) -> ServerConfigBuilder {
        let config = settings::server(self.column.start);
        match self.column.entrance {
            Entrance::Connection(Carrier::Unix) => config.with_unix_socket(self.unix_socket()),
            _ => config,
        }
    }

    fn unix_socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }
}

fn service(handler: &Handler) -> impl Service {
    WordsServer::new(handler.clone()).with_interceptor((CallMetrics::server(), handler.clone()))
}

fn built(config: ServerConfigBuilder) -> ServerConfig {
    config.build().expect("valid settings")
}

fn pipes_to(server: Arc<Server>) -> Target {
    Target::from_streams("pipe", move || {
        let (near, far) = tokio::io::duplex(PIPE_BYTES);
        let served = server.serve_stream(far, None, Some(PeerIdentity::new([MEMBER])));
        ready(served.map(|()| near).map_err(io::Error::other))
    })
}
