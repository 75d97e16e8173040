//! A call through two directors behaves like a call through one.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rpcnet::{Channel, ErrorClass, Metadata, User, interceptors::SendBearerToken, prelude::*, stream};
use rpcnet_cluster::{ClusterClient, DialIn, NodeId, StaticWorkers, key_owner};
use tokio::{sync::mpsc, time::timeout};

use super::{AgentClient, AgentServer, ENDLESS_MS, Fleet, MOMENT, Outcome, SECOND, connect, failure, names, until};

/// A call to the director `a` reaches `web-1` directly, and `web-2` through `b`.
const NEAR_AND_FAR: &[(&str, &str)] = &[("web-1", "a"), ("web-2", "b")];

async fn call_in_all_shapes(channel: impl Channel, name: &str) -> Outcome {
    let agent = AgentClient::new(channel);
    assert_eq!(agent.command(name.into(), 0, 0).await?, name);
    assert_eq!(agent.sum(name.into(), 1, stream::iter([1, 2, 3])).await?, 6);
    let mut numbers = agent.numbers(name.into(), 2, 7).await?;
    for expected in 7..9 {
        assert_eq!(numbers.next().await.transpose()?, Some(expected));
    }
    let (sender, mut receiver) = mpsc::channel::<u32>(1);
    let mut doubled = agent.double(name.into(), stream::poll_fn(move |context| receiver.poll_recv(context))).await?;
    for term in 1..3 {
        sender.send(term).await?;
        assert_eq!(doubled.next().await.transpose()?, Some(2 * term));
    }
    drop(sender);
    assert!(doubled.next().await.is_none());
    Ok(())
}

/// Returns an entry `tenant` that passes directors, and an entry `note` that only reaches the called server.
fn metadata() -> Outcome<Metadata> {
    let mut metadata = Metadata::new();
    metadata.insert_propagated("tenant", "acme")?;
    metadata.insert("note", "urgent")?;
    Ok(metadata)
}

/// Checks that the deadline reaches the agent, and that a deadline or a dropped call ends the handler.
async fn check_deadline_and_cancellation(fleet: &Fleet, channel: impl Channel, name: &str) -> Outcome {
    let agent = AgentClient::new(channel);
    let time_left = agent.with_timeout(5 * SECOND).observe(name.into()).await?.time_left.ok_or("no deadline")?;
    // Each server on the way stops its handler up to 110 ms early.
    assert!((5 * SECOND - 2 * MOMENT..=5 * SECOND).contains(&time_left), "{name}: {time_left:?}");

    let expired = agent.with_timeout(SECOND).command(name.into(), 0, ENDLESS_MS).await;
    assert_eq!(failure(expired), (ErrorKind::DeadlineExceeded, Executed::Yes), "{name}");
    fleet.expect_running(0).await?;

    let numbers = agent.numbers(name.into(), 1, 0).await?;
    tokio::select! {
        result = agent.command(name.into(), 2, ENDLESS_MS) => panic!("{name}: {result:?}"),
        result = agent.sum(name.into(), 3, stream::pending::<u32>()) => panic!("{name}: {result:?}"),
        running = fleet.expect_running(3) => running?,
    }
    drop(numbers);
    fleet.expect_running(0).await
}

#[test]
fn director_lists_all_agents_and_reaches_them_by_name_tag_and_key() {
    let agents = [("db-1", "b"), ("web-1", "test"), ("web-2", "b")];
    Fleet::new(&["test", "b"]).run(&agents, async |cluster, fleet| {
        let (_server, agents) = fleet.start_director(cluster.node()).await?;
        agents.channel("").wait_for_workers(3).await?;
        assert_eq!(names(&agents), ["db-1", "web-1", "web-2"]);
        assert_eq!(agents.all_workers()[0].tags().get("role"), Some("db"));
        call_in_all_shapes(agents.channel_to("web-2"), "web-2").await?;
        call_in_all_shapes(agents.channel("role=db"), "db-1").await?;

        // The argument names no agent, so these calls fail if the second director runs its route function.
        let web = agents.channel("role=web");
        let ids = [NodeId::new("web-1")?, NodeId::new("web-2")?];
        for key in (0..10).map(|number| format!("key-{number}")) {
            let observed = AgentClient::new(web.to_owner_of(&key)).observe("locked".into()).await?;
            assert_eq!(Some(observed.agent.as_str()), key_owner(&key, &ids).map(NodeId::as_str));
        }
        for (id, observed) in web.broadcast(|agent| AgentClient::new(agent).observe("locked".into())).await? {
            assert_eq!(observed?.agent, id.as_str());
        }
        Ok(())
    });
}

#[test]
fn caller_reaches_the_agent_of_another_director_in_all_shapes() {
    Fleet::new(&["a", "b"]).run(&[("web-1", "a"), ("db-1", "b")], async |cluster, _| {
        for (director, name, filter) in [("a", "db-1", "role=db"), ("b", "web-1", "role=web")] {
            let client = connect(&cluster, director, 2).await?;
            call_in_all_shapes(client.clone(), name).await?;
            assert_eq!(AgentClient::new(client).observe(filter.into()).await?.agent, name);
        }
        Ok(())
    });
}

#[test]
fn agent_sees_the_user_of_the_first_director_and_propagated_metadata() {
    let mut fleet = Fleet::new(&["a", "b"]);
    fleet.configure_agent = |server| server.trusted_directors(["a", "b"]);
    fleet.configure_director = |server, director| {
        let director = director.to_owned();
        server.authenticate(move |caller| {
            std::future::ready(Ok(User::named(format!("{}@{director}", caller.bearer_token().unwrap_or("host")))))
        })
    };
    fleet.run(NEAR_AND_FAR, async |cluster, _| {
        let client = connect(&cluster, "a", 2).await?.with_interceptor(SendBearerToken::new("ada")?);
        let agents = AgentClient::new(client).with_metadata(metadata()?);
        for name in ["web-1", "web-2"] {
            let observed = agents.observe(name.into()).await?;
            assert_eq!(observed.user.as_deref(), Some("ada@a"), "{name}");
            assert_eq!(observed.metadata, (Some("acme".into()), None), "{name}");
        }
        Ok(())
    });
}

#[test]
fn deadline_and_cancellation_of_a_caller_reach_the_agent() {
    Fleet::new(&["a", "b"]).run(NEAR_AND_FAR, async |cluster, fleet| {
        let client = connect(&cluster, "a", 2).await?;
        for name in ["web-1", "web-2"] {
            check_deadline_and_cancellation(&fleet, client.clone(), name).await?;
        }
        Ok(())
    });
}

#[test]
fn own_call_of_a_director_keeps_its_user_metadata_deadline_and_cancellation() {
    let mut fleet = Fleet::new(&["test", "b"]);
    fleet.configure_agent = |server| server.trusted_directors(["test", "b"]);
    fleet.run(&[("web-1", "test"), ("web-2", "b")], async |cluster, fleet| {
        let (_server, agents) = fleet.start_director(cluster.node()).await?;
        agents.channel("").wait_for_workers(2).await?;
        // An agent sees the certificate of its own director.
        for (name, director) in [("web-1", "test"), ("web-2", "b")] {
            let agent = AgentClient::new(agents.channel_to(name)).with_metadata(metadata()?);
            let observed = agent.observe(name.into()).await?;
            assert_eq!(observed.user.as_deref(), Some(director), "{name}");
            assert_eq!(observed.metadata, (Some("acme".into()), Some("urgent".into())), "{name}");
            check_deadline_and_cancellation(&fleet, agents.channel_to(name), name).await?;
        }
        Ok(())
    });
}

#[test]
fn call_may_have_run_if_its_agent_or_the_second_director_is_lost() {
    let agents = [("web-1", "a"), ("web-2", "b"), ("web-3", "c")];
    Fleet::new(&["a", "b", "c"]).run(&agents, async |cluster, fleet| {
        let agents = AgentClient::new(connect(&cluster, "a", 3).await?).with_timeout(60 * SECOND);
        let calls = ["web-1", "web-2", "web-3"].map(|name| tokio::spawn(agents.command(name.into(), 0, ENDLESS_MS)));
        fleet.expect_running(3).await?;
        for host in ["web-1", "web-2", "c"] {
            cluster.kill(host).await;
        }
        for call in calls {
            assert_eq!(failure(call.await?), (ErrorKind::Connection, Executed::Maybe));
        }
        assert_eq!(fleet.run_count(), 3);
        Ok(())
    });
}

#[test]
fn director_that_does_not_forward_a_method_never_runs_the_call_of_an_agent() {
    for serves_method in [false, true] {
        Fleet::new(&["a", "test"]).run(&[("web-1", "test")], async move |cluster, fleet| {
            let (mut server, _agents) = fleet.bare_director(cluster.node())?;
            if serves_method {
                server = server.service(AgentServer::new(fleet.handler("test")));
            }
            let _server = server.start().await?;
            let agents = AgentClient::new(connect(&cluster, "a", 1).await?).with_timeout(SECOND);
            assert_eq!(failure(agents.command("web-1".into(), 0, 0).await).1, Executed::No);
            assert_eq!(failure(agents.numbers("web-1".into(), 1, 0).await).1, Executed::No);
            assert_eq!(fleet.run_count(), 0, "serves the method: {serves_method}");
            Ok(())
        });
    }
}

#[test]
fn first_call_of_a_new_director_finds_the_agents_of_the_others() {
    Fleet::new(&["a", "b", "test"]).run(NEAR_AND_FAR, async |cluster, fleet| {
        connect(&cluster, "a", 2).await?;
        let (_server, agents) = fleet.start_director(cluster.node()).await?;
        let [one, two] = ["web-1", "web-2"].map(|name| AgentClient::new(agents.channel_to(name)));
        let responses = tokio::try_join!(one.command("web-1".into(), 0, 0), two.command("web-2".into(), 1, 0))?;
        assert_eq!(responses, ("web-1".into(), "web-2".into()));
        Ok(())
    });
}

#[test]
fn absent_agent_is_reported_as_no_worker() {
    Fleet::new(&["a", "b"]).run(NEAR_AND_FAR, async |cluster, fleet| {
        let client = connect(&cluster, "a", 2).await?;
        let agents = AgentClient::new(client);
        let error = agents.command("wbe-1".into(), 0, 0).await.expect_err("a misspelt name");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::NoWorker, Executed::No), "{error}");
        assert!(!error.to_string().contains("limit"), "{error}");
        assert_eq!(failure(agents.numbers("wbe-1".into(), 1, 0).await), (ErrorKind::NoWorker, Executed::No));

        let agents = AgentClient::new(fleet.connect_to_all(&cluster).await?);
        assert_eq!(failure(agents.command("wbe-1".into(), 2, 0).await), (ErrorKind::NoWorker, Executed::No));
        Ok(())
    });
}

#[test]
fn caller_finds_the_director_that_has_the_agent() {
    let fleet = Fleet { shares_agents: false, ..Fleet::new(&["a", "b"]) };
    fleet.run(NEAR_AND_FAR, async |cluster, fleet| {
        connect(&cluster, "a", 1).await?;
        connect(&cluster, "b", 1).await?;
        let agents = AgentClient::new(fleet.connect_to_all(&cluster).await?);
        for name in ["web-1", "web-1", "web-2", "web-2"] {
            assert_eq!(agents.command(name.into(), 0, 0).await?, name);
        }
        assert_eq!(fleet.run_count(), 4);
        Ok(())
    });
}

#[test]
fn handler_error_of_a_route_function_is_the_error_of_the_method_or_a_refusal() {
    Fleet::new(&["a"]).run(&[("web-1", "a")], async |cluster, _| {
        let agents = AgentClient::new(connect(&cluster, "a", 1).await?);
        for (name, class, kind) in [
            ("retired", ErrorClass::NotFound, ErrorKind::NoWorker),
            ("locked", ErrorClass::Denied, ErrorKind::PermissionDenied),
        ] {
            let error = agents.observe(name.into()).await.expect_err("no route");
            let error = error.into_application().ok_or("not the error of the method")?;
            assert_eq!((error.class(), error.message()), (class, format!("the agent is {name}").as_str()));
            // This method has no error type.
            assert_eq!(failure(agents.command(name.into(), 0, 0).await), (kind, Executed::No));
        }
        Ok(())
    });
}

#[test]
fn disconnecting_an_agent_cancels_its_calls_at_all_directors() {
    let agents = [("web-1", "test"), ("web-2", "b"), ("web-3", "b")];
    Fleet::new(&["test", "b"]).run(&agents, async |cluster, fleet| {
        let (_server, agents) = fleet.start_director(cluster.node()).await?;
        agents.channel("").wait_for_workers(3).await?;
        let through_b = AgentClient::new(connect(&cluster, "b", 3).await?);
        let bystander = tokio::spawn(through_b.command("web-3".into(), 0, ENDLESS_MS));
        for name in ["web-1", "web-2"] {
            let call = tokio::spawn(through_b.command(name.into(), 1, ENDLESS_MS));
            fleet.expect_running(2).await?;
            fleet.ledger.lock().revoked.insert(name.into());
            agents.disconnect_worker(name).await?;
            fleet.expect_running(1).await?;
            assert_ne!(failure(timeout(MOMENT, call).await??).1, Executed::No, "{name}");
        }
        timeout(3 * SECOND, until(|| names(&agents) == ["web-3"])).await?;
        assert_eq!(failure(through_b.command("web-2".into(), 2, 0).await), (ErrorKind::NoWorker, Executed::No));
        assert!(!bystander.is_finished());
        Ok(agents.disconnect_worker("wbe-1").await?)
    });
}

#[test]
fn disconnecting_an_agent_names_the_director_that_has_not_confirmed() {
    Fleet::new(&["test", "b"]).run(&[("web-1", "b")], async |cluster, fleet| {
        let (_server, agents) = fleet.start_director(cluster.node()).await?;
        agents.channel("").ready().await?;
        cluster.partition(&["test"]).await;
        let error = agents.disconnect_worker("web-1").await.expect_err("no confirmation").to_string();
        assert!(error.contains(&cluster.node().addr_of("b").to_string()), "{error}");
        Ok(())
    });
}

#[test]
fn agent_that_lacks_a_worker_of_its_own_is_not_asked_again() {
    Fleet::new(&["a", "b"]).run(&[], async |cluster, _| {
        let node = cluster.node();
        let devices = ClusterClient::new(StaticWorkers::new([]), node.client_config().build()?).channel("");
        let gateway = Server::builder(ServerConfig::without_port().with_simulated_network().build()?);
        let gateway = gateway.service(AgentServer::forward(devices)).start().await?;
        DialIn::new("site", node.client_config().build()?).with_director(node.addr_of("b")).start(&gateway)?;
        let agents = AgentClient::new(connect(&cluster, "a", 1).await?).with_timeout(SECOND);
        assert_eq!(failure(agents.command("site".into(), 0, 0).await), (ErrorKind::NoWorker, Executed::No));
        Ok(())
    });
}

#[test]
fn stream_keeps_its_channel_if_the_route_function_refuses_a_resumption() {
    Fleet::new(&["test"]).run(&[("web-1", "test")], async |cluster, fleet| {
        let (server, agents) = fleet.bare_director(cluster.node())?;
        let is_used = AtomicBool::new(false);
        let once = AgentServer::forward_with(agents.channel(""), move |all, _| match is_used.swap(true, Relaxed) {
            false => Ok(all.clone()),
            true => Err(RpcError::permission_denied("the ticket is used")),
        });
        let _server = server.service(once).start().await?;
        let mut numbers = AgentClient::new(connect(&cluster, "test", 1).await?).numbers("web-1".into(), 0, 0).await?;
        for expected in 0..6 {
            assert_eq!(numbers.next().await.transpose()?, Some(expected));
            if expected == 1 {
                cluster.restart("web-1").await;
            }
        }
        Ok(())
    });
}
