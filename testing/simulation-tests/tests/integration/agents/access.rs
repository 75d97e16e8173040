//! The users of directors' calls, and the calls that an agent may make.

use std::future::ready;

use rpcnet::{
    __internal::channel::{Raw, UnaryCall},
    Channel, ErrorClass, HandlerError, ServerBuilder, User,
    interceptors::SendBearerToken,
    prelude::*,
};
use rpcnet_cluster::DialIn;
use tokio::time::{sleep, timeout};

use super::{AgentClient, Fleet, HubClient, MOMENT, NeighborClient, SECOND, connect, failure, names, until};

const REFUSED: (ErrorKind, Executed) = (ErrorKind::PermissionDenied, Executed::No);

/// The methods that directors call on each other.
#[rpcnet::service(name = "rpcnet.cluster.Director")]
trait Director {
    async fn watch(&self) -> Result<impl Stream<Item = String>, HandlerError>;
    async fn probe(&self, name: String) -> Result<(), HandlerError>;
    async fn disconnect(&self, name: String) -> Result<(), HandlerError>;
}

/// Adds an authentication hook that derives the user from the token, or else from the certificate.
fn with_hook(server: ServerBuilder) -> ServerBuilder {
    server.authenticate(|caller| {
        let name = caller.bearer_token().or_else(|| caller.peer_identity()?.names().next());
        ready(Ok(name.map_or_else(User::anonymous, |name| User::named(format!("verified {name}")))))
    })
}

#[test]
fn hook_of_an_agent_decides_the_user_of_the_own_call_of_a_director() {
    let mut fleet = Fleet::new(&["test"]);
    fleet.configure_agent = |server| with_hook(server.trusted_directors(["test"]));
    fleet.run(&[("web-1", "test")], async |cluster, fleet| {
        let (_server, agents) = fleet.start_director(cluster.node()).await?;
        let channel = agents.channel_to("web-1");
        channel.ready().await?;
        let observed = AgentClient::new(channel.clone()).observe("web-1".into()).await?;
        assert_eq!(observed.user.as_deref(), Some("verified test"));
        let with_token = AgentClient::new(channel.with_interceptor(SendBearerToken::new("ada")?));
        assert_eq!(with_token.observe("web-1".into()).await?.user.as_deref(), Some("verified ada"));
        Ok(())
    });
}

#[test]
fn anonymous_forwarded_call_stays_anonymous() {
    fn trusting(server: ServerBuilder) -> ServerBuilder {
        server.trusted_directors(["a", "b"]).public(["Agent.observe"])
    }
    let variants: [fn(ServerBuilder) -> ServerBuilder; 2] = [trusting, |server| with_hook(trusting(server))];
    for configure_agent in variants {
        let fleet = Fleet { configure_agent, ..Fleet::new(&["a", "b"]) };
        fleet.run(&[("web-1", "a")], async |cluster, _| {
            for director in ["a", "b"] {
                let agents = AgentClient::new(connect(&cluster, director, 1).await?);
                assert_eq!(agents.observe("web-1".into()).await?.user, None, "{director}");
                let refused = failure(agents.command("web-1".into(), 0, 0).await);
                assert_eq!(refused, (ErrorKind::Unauthenticated, Executed::No), "{director}");
            }
            Ok(())
        });
    }
}

#[test]
fn agent_calls_its_director_on_the_connection_that_it_has() {
    Fleet::new(&["test"]).run(&[], async |cluster, fleet| {
        let (director, _agents) = fleet.start_director(cluster.node()).await?;
        let (_agent, directors) = fleet.start_agent(cluster.node(), "web-1", "test").await?;
        let channel = directors.channel();
        channel.ready().await?;
        assert_eq!(HubClient::new(channel.clone()).name().await?, "test");

        // A second connection would outlive that of the registration.
        fleet.ledger.lock().revoked.insert("web-1".into());
        director.peers().remove(0).client.close().await;
        timeout(3 * SECOND, until(|| channel.connected_count() == 0)).await?;
        Ok(())
    });
}

#[test]
fn channel_of_an_agent_has_only_the_directors_that_have_accepted_it() {
    let fleet = Fleet { shares_agents: false, ..Fleet::new(&["a", "test"]) };
    fleet.run(&[], async |cluster, fleet| {
        let node = cluster.node();
        let refusing = Fleet { ledger: Default::default(), ..fleet.clone() };
        refusing.ledger.lock().revoked.insert("web-1".into());
        let _director = refusing.start_director(node).await?;
        let server = fleet.start_agent_server(node).await?;
        let agent = DialIn::new("web-1", node.client_config().build()?);
        let directors = agent.with_director(node.addr_of("a")).with_director(node.addr_of("test")).start(&server)?;
        let (channel, hub) = (directors.channel(), HubClient::new(directors.channel()));
        channel.ready().await?;
        sleep(MOMENT).await;
        assert_eq!(channel.connected_count(), 1);
        assert_eq!(hub.name().await?, "a");

        refusing.ledger.lock().revoked.clear();
        channel.wait_for_workers(2).await?;
        cluster.drain("a").await;
        sleep(MOMENT).await;
        assert_eq!(hub.name().await?, "test");
        Ok(())
    });
}

#[test]
fn agent_commands_other_agents_only_if_allow_names_it() {
    Fleet::new(&["a", "b"]).run(&[("web-1", "a"), ("web-2", "b")], async |cluster, fleet| {
        let (_server, directors) = fleet.start_agent(cluster.node(), "test", "a").await?;
        connect(&cluster, "a", 3).await?;
        directors.channel().ready().await?;
        let agents = AgentClient::new(directors.channel());
        for name in ["web-1", "web-2"] {
            assert_eq!(failure(agents.command(name.into(), 0, 0).await), REFUSED, "{name}");
            assert_eq!(failure(agents.numbers(name.into(), 1, 0).await), REFUSED, "{name}");
            assert_eq!(NeighborClient::new(directors.channel()).greet(name.into()).await?, name);
        }
        assert_eq!(fleet.run_count(), 0);
        Ok(())
    });
}

#[test]
fn agent_cannot_call_the_methods_of_directors() {
    Fleet::new(&["a", "b"]).run(&[("web-1", "a")], async |cluster, fleet| {
        let (_server, directors) = fleet.start_agent(cluster.node(), "test", "a").await?;
        let agents = AgentClient::new(connect(&cluster, "a", 2).await?);
        directors.channel().ready().await?;
        let director = DirectorClient::new(directors.channel());
        let refused = async {
            let list = director.watch().await.map(drop);
            [list, director.probe("web-1".into()).await, director.disconnect("web-1".into()).await]
        };
        let (command, results) = tokio::join!(agents.command("web-1".into(), 0, 500), refused);
        for result in results {
            assert!(
                matches!(&result, Err(CallError::Application(it)) if it.class() == ErrorClass::Denied),
                "{result:?}"
            );
        }
        assert_eq!(command?, "web-1");
        Ok(())
    });
}

#[test]
fn only_a_director_can_name_a_worker() {
    Fleet::new(&["a"]).run(&[("web-1", "a")], async |cluster, _| {
        let client = connect(&cluster, "a", 1).await?;
        let director = client.wait_for_connection(|_| {}).await.ok_or("no connection")?;
        // No public function names a worker.
        let (worker, call) = (director.to_worker("web-1".into()), UnaryCall::raw("Agent.observe", SECOND, false));
        let permit = worker.acquire(&call).await?;
        let response = worker.send(permit, &call, &mut Raw("".into()), call.started_at(), None).await?.await?;
        assert_eq!(failure(response.into_result()), REFUSED);
        Ok(())
    });
}

#[test]
fn director_with_an_unlisted_certificate_gets_no_agents() {
    Fleet::new(&["a"]).run(&[("web-1", "a")], async |cluster, fleet| {
        connect(&cluster, "a", 1).await?;
        let (_server, agents) = fleet.start_director(cluster.node()).await?;
        let agent = AgentClient::new(agents.channel_to("web-1"));
        assert_eq!(failure(agent.command("web-1".into(), 0, 0).await), (ErrorKind::NoWorker, Executed::No));
        assert_eq!(names(&agents), [""; 0]);
        Ok(())
    });
}

#[test]
fn agent_cannot_take_the_name_of_a_live_agent_at_any_director() {
    Fleet::new(&["a", "b"]).run(&[("web-1", "a")], async |cluster, fleet| {
        let callers = [connect(&cluster, "a", 1).await?, connect(&cluster, "b", 1).await?].map(AgentClient::new);
        for director in ["a", "b"] {
            let (second, _directors) = fleet.start_agent(cluster.node(), "web-1", director).await?;
            // The calls outlast the first attempt to register, which waits for a probe of the holder.
            for _ in 0..25 {
                for agents in &callers {
                    assert_eq!(agents.command("web-1".into(), 0, 50).await?, "web-1", "{director}");
                }
            }
            let reason = second.readiness().expect_err("a refusal").to_string();
            assert!(reason.contains("another worker has this name"), "{director}: {reason}");
            second.shutdown_now().await;
        }
        Ok(())
    });
}
