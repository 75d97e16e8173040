//! Agents that dial in to a director without sockets, with a paused clock.

use std::{error::Error, future::ready, io, sync::Arc, time::Duration};

use rpcnet::{Metadata, PeerIdentity, Target, User, interceptors::Call, prelude::*};
use rpcnet_cluster::{ClusterClient, DialIn, DialInWorkers, NodeId, StaticWorkers, WorkerInfo};
use tokio::time::{Instant, sleep};

use crate::common::{until, within};

type TestResult<T = ()> = Result<T, Box<dyn Error>>;

#[rpcnet::service(allow = "control")]
trait Agent {
    /// Returns the name of the caller.
    async fn work(&self) -> Option<String>;

    async fn entry(&self, name: String) -> Option<String> {
        Context::current()?.metadata().text(&name).map(String::from)
    }
}

/// An agent whose work takes this long.
struct Working(Duration);

impl Agent for Working {
    async fn work(&self) -> Option<String> {
        sleep(self.0).await;
        Some(Context::current()?.peer_identity()?.names().collect())
    }
}

#[rpcnet::service]
trait Admin {
    async fn disconnect(&self, name: String) -> Option<usize> {
        Some(Context::current()?.disconnect_users(move |user: &String| *user == name))
    }
}

impl Admin for () {}

fn client_config() -> TestResult<ClientConfig> {
    Ok(ClientConfig::without_tls().with_simulated_network().build()?)
}

struct Director {
    server: Arc<Server>,
    agents: ClusterClient,
}

impl Director {
    async fn start() -> TestResult<Self> {
        Self::start_with(DialInWorkers::new(|worker| Ok(worker.tags.clone()))).await
    }

    /// Starts a director that shares its agents, and reaches the agents of `other`.
    async fn start_sharing(other: Option<&Self>) -> TestResult<Self> {
        let id = NodeId::new("other")?;
        let other = other.map(|other| other.target("control").with_server_identity(PeerIdentity::new(["control"])));
        let others = StaticWorkers::new(other.map(|target| WorkerInfo::from_target(id, target)));
        let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        Self::start_with(workers.with_other_directors(others, ["control"])).await
    }

    async fn start_with(workers: DialInWorkers) -> TestResult<Self> {
        let config = ServerConfig::without_tls().with_simulated_network().with_calls_to_clients(true);
        let server = Server::builder(config.build()?).authenticate(|caller| {
            let name = caller.peer_identity().and_then(|identity| identity.names().next());
            ready(name.map(User::named).ok_or_else(|| RpcError::unauthenticated("no name")))
        });
        let server = server.interceptor(|call: &mut Call| call.metadata_mut().insert("password", "of the director"));
        let server = server.service(workers.service()).service(AdminServer::new(()));
        let agents = ClusterClient::new(workers, client_config()?);
        let server = server.service(AgentServer::forward(agents.channel(""))).start().await?;
        Ok(Self { server: Arc::new(server), agents })
    }

    /// Returns the target for the client `name`.
    fn target(&self, name: &str) -> Target {
        let (server, identity) = (Arc::clone(&self.server), PeerIdentity::new([name]));
        Target::from_streams("director", move || {
            let (near, far) = tokio::io::duplex(64 << 10);
            ready(server.serve_stream(far, None, Some(identity.clone())).map(|()| near).map_err(io::Error::other))
        })
    }

    /// Starts the agent `name`, to which this director is `known_as`, and waits for its registration.
    async fn add(&self, name: &str, known_as: Option<&str>, work: Duration) -> TestResult<Server> {
        let config = ServerConfig::without_port().with_simulated_network().build()?;
        let agent = Server::builder(config).service(AgentServer::new(Working(work))).start().await?;
        let target = match known_as {
            Some(director) => self.target(name).with_server_identity(PeerIdentity::new([director])),
            None => self.target(name),
        };
        DialIn::new(name, client_config()?).with_director(target).start(&agent)?;
        within("the registration", self.agents.channel_to(name).ready()).await?;
        Ok(agent)
    }

    fn agent(&self, name: &str) -> AgentClient<rpcnet_cluster::ClusterChannel> {
        AgentClient::new(self.agents.channel_to(name))
    }
}

#[tokio::test(start_paused = true)]
async fn agent_with_allow_serves_only_the_director_that_it_names() -> TestResult {
    let director = Director::start().await?;
    let _agent = director.add("web", Some("control"), Duration::ZERO).await?;
    assert_eq!(director.agent("web").work().await?.as_deref(), Some("control"));
    for (name, known_as) in [("db", Some("other")), ("cache", None)] {
        let _agent = director.add(name, known_as, Duration::ZERO).await?;
        assert_eq!(director.agent(name).work().await.expect_err("refused").kind(), ErrorKind::PermissionDenied);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn second_director_keeps_the_entries_of_its_interceptors() -> TestResult {
    let second = Director::start_sharing(None).await?;
    let _agent = second.add("web", Some("control"), Duration::ZERO).await?;
    let first = Director::start_sharing(Some(&second)).await?;
    within("the other director's agent", first.agents.channel_to("web").ready()).await?;
    assert_eq!(first.agent("web").entry("password".into()).await?, None);

    let mut metadata = Metadata::new();
    metadata.insert("password", "of the call")?;
    let entry = first.agent("web").with_metadata(metadata).entry("password".into()).await?;
    assert_eq!(entry.as_deref(), Some("of the call"));
    Ok(())
}

#[test]
fn target_with_an_address_refuses_a_server_identity() {
    let target = Target::from("127.0.0.1:1").with_server_identity(PeerIdentity::new(["control"]));
    let error = target.check().expect_err("only a certificate can name this server");
    assert!(error.to_string().contains("with_server_identity"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn broadcast_stream_yields_results_as_they_arrive() -> TestResult {
    let director = Director::start().await?;
    let _slow = director.add("a", Some("control"), Duration::from_secs(2)).await?;
    let _fast = director.add("b", Some("control"), Duration::from_secs(1)).await?;
    let all = director.agents.channel("");
    within("both agents", all.wait_for_workers(2)).await?;

    let start = Instant::now();
    let mut results = all.broadcast_stream(|agent| AgentClient::new(agent).work()).await?;
    for expected in [("b", 1), ("a", 2)] {
        let (name, result) = results.next().await.ok_or("a result is missing")?;
        result?;
        assert_eq!((name.as_str(), start.elapsed().as_secs()), expected);
    }
    assert!(results.next().await.is_none());

    let sorted = all.broadcast(|agent| AgentClient::new(agent).work()).await?;
    assert_eq!(Vec::from_iter(sorted.iter().map(|(name, _)| name.as_str())), ["a", "b"]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn handler_disconnects_one_user_and_cancels_its_calls() -> TestResult {
    let director = Director::start().await?;
    let revoked = director.add("a", Some("control"), Duration::from_secs(2)).await?;
    let other = director.add("b", Some("control"), Duration::from_secs(2)).await?;
    let admin = AdminClient::connect(director.target("operator"), client_config()?).await?;
    let [cancelled, completed] = ["a", "b"].map(|name| tokio::spawn(director.agent(name).work()));
    until("both calls run", || revoked.calls_in_flight() == 1 && other.calls_in_flight() == 1).await;
    assert_eq!(admin.disconnect("a".into()).await?, Some(1));
    cancelled.await?.expect_err("disconnected");
    completed.await??;
    Ok(())
}
