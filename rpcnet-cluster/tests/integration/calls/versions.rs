//! Tests with workers of different versions, and with a worker whose address was taken over by another node.

use std::{sync::mpsc, time::Duration};

use super::limited_workers::ByName;
use super::workers::{
    EventCounter, WorkClient, Worker, client_config, connected, join, listed, rpc, serve_at, serve_plain,
};
use crate::common::{config, id, network, reserved_addr, serve, start, until, within};
use rpcnet::{ErrorKind, Executed, Server, prelude::*};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, ClusterClientBuilder, ClusterMembership, StaticWorkers, WorkerInfo,
};

/// Starts a server of a version that only has the method `old`.
async fn serve_old(addr: std::net::SocketAddr) -> Server {
    let config = network::server().with_bind_addr(addr).build().expect("a valid configuration");
    let server = Server::builder(config).register("old", |bytes| async move { Ok(bytes) });
    server.start().await.expect("a free port")
}

struct Update {
    _old: Vec<Server>,
    _new: Server,
    cluster: ClusterClient,
    client: WorkClient<ClusterChannel>,
    seen: EventCounter,
}

/// Starts one worker of the new version, and `old` workers of the old version. Calls try the old ones first.
async fn update(
    old: usize,
    set_up: impl FnOnce(ClusterClientBuilder<StaticWorkers>) -> ClusterClientBuilder<StaticWorkers>,
) -> Update {
    let new = serve_plain(&Worker::new("new")).await;
    let mut infos = vec![WorkerInfo::new(id("new"), new.local_addr())];
    let mut servers = Vec::new();
    for number in 0..old {
        let server = serve_old(([127, 0, 0, 1], 0).into()).await;
        infos.push(WorkerInfo::new(id(&format!("a{number}")), server.local_addr()));
        servers.push(server);
    }
    let seen = EventCounter::new();
    let builder = ClusterClient::builder(StaticWorkers::new(infos), client_config());
    let cluster = set_up(builder.with_strategy(ByName).with_observer(seen.clone())).start();
    let client = connected(&cluster, "", old + 1).await;
    Update { _old: servers, _new: new, cluster, client, seen }
}

// The attempts are only bounded if the task that excludes workers runs between the calls, as it does on one thread.
#[tokio::test(flavor = "current_thread")]
async fn calls_find_and_remember_the_worker_that_has_the_method() {
    // There are more old workers than a single call can remember.
    let update = update(12, |builder| builder).await;
    for _ in 0..50 {
        assert_eq!(update.client.name_once().await.expect("a response"), "new");
    }
    let attempts = update.seen.now().attempts;
    assert!(attempts <= 50 + 2 * 12, "each old worker is asked once, or twice before all know it: {attempts}");
    // The old workers still get calls of the methods that they have.
    let echoed = update.cluster.channel("").call("old", "x").await.expect("a response");
    assert_eq!(echoed, "x");
    assert_eq!(update.seen.now().answered.get("a0"), Some(&1));
}

#[test]
fn streams_find_the_worker_that_has_the_method() {
    network::run(async {
        let update = update(3, |builder| builder).await;
        for _ in 0..5 {
            let mut items = update.client.count(7).await.expect("the stream starts");
            assert_eq!(items.next().await.expect("an item").expect("no error"), ("new".to_owned(), 7));
        }
        // A request stream can't be sent twice, but later calls avoid the workers that lack the method.
        let refused = async || loop {
            match update.client.sum(rpcnet::stream::iter(0..4)).await {
                Ok(sum) => return sum,
                failed => assert_eq!(rpc(failed).kind(), ErrorKind::UnknownMethod),
            }
        };
        assert_eq!(within("a response", refused()).await, 6);
        assert_eq!(update.client.sum(rpcnet::stream::iter(0..4)).await.expect("a response"), 6);
    });
}

#[test]
fn large_and_hedged_calls_find_the_worker_that_has_the_method() {
    network::run(async {
        let update = update(2, |builder| builder.with_hedging(true).with_max_hedge_ratio(0.5)).await;
        let new = update.cluster.channel("");
        let large = vec![0x80; 200_000];
        let error = new.call_idempotent("neither", large).await.expect_err("no worker has it");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::UnknownMethod, Executed::No), "{error}");
        for _ in 0..20 {
            assert_eq!(update.client.name().await.expect("a response"), "new");
        }
    });
}

mod former {
    #[rpcnet::service]
    pub trait Work {
        /// The next version removes the argument.
        async fn name_once(&self, greeting: String) -> Result<String, String>;
    }
}

struct Former;

impl former::Work for Former {
    async fn name_once(&self, greeting: String) -> Result<String, String> {
        Ok(greeting)
    }
}

#[test]
fn calls_with_undecodable_arguments_are_retried() {
    network::run(async {
        let config = network::server().build().expect("a valid configuration");
        let old = Server::builder(config).service(former::WorkServer::new(Former)).start().await.expect("a free port");
        let new = serve_plain(&Worker::new("new")).await;
        let workers = [(&Worker::new("a"), &old), (&Worker::new("new"), &new)];
        let cluster = ClusterClient::builder(listed(workers), client_config()).with_strategy(ByName).start();
        let client = connected(&cluster, "", 2).await;
        for _ in 0..3 {
            assert_eq!(client.name_once().await.expect("a response"), "new");
        }
        let worker = cluster.all_workers().into_iter().find(|worker| worker.id().as_str() == "a");
        assert!(worker.is_some_and(|worker| worker.is_healthy()), "the refusals do not count as failures");
    });
}

/// Two versions of a service. The new one renames a field, so calls from one version to the other would lose its value.
mod labels {
    use rpcnet::{prelude::*, stream};

    #[derive(Default, serde::Serialize, serde::Deserialize)]
    pub(super) struct OldLabel {
        pub(super) note: Option<String>,
    }

    #[derive(Default, serde::Serialize, serde::Deserialize)]
    pub(super) struct NewLabel {
        pub(super) remark: Option<String>,
    }

    macro_rules! version {
        ($service:ident, $label:ident, $name:literal) => {
            #[rpcnet::service(name = "Labels")]
            pub(super) trait $service {
                async fn print(&self, label: $label) -> Result<String, String>;
                async fn print_again(&self, label: $label) -> Result<String, String>;
                async fn repeat(&self, label: $label) -> Result<impl Stream<Item = Result<String, String>>, String>;
                async fn collect(&self, labels: Streaming<$label>) -> Result<String, String>;
            }

            impl $service for Printer {
                async fn print(&self, _: $label) -> Result<String, String> {
                    Ok($name.into())
                }

                async fn print_again(&self, _: $label) -> Result<String, String> {
                    Ok($name.into())
                }

                async fn repeat(&self, _: $label) -> Result<impl Stream<Item = Result<String, String>>, String> {
                    Ok(stream::iter([Ok($name.into())]))
                }

                async fn collect(&self, _: Streaming<$label>) -> Result<String, String> {
                    Ok($name.into())
                }
            }
        };
    }

    pub(super) struct Printer;
    version!(OldLabels, OldLabel, "old");
    version!(NewLabels, NewLabel, "new");
}

#[test]
fn calls_that_would_lose_data_go_to_a_worker_with_a_compatible_version() {
    network::run(async {
        use labels::*;
        let server = || Server::builder(network::server().build().expect("a valid configuration"));
        let old = server().service(OldLabelsServer::new(Printer)).start().await.expect("a free port");
        let new = server().service(NewLabelsServer::new(Printer)).start().await.expect("a free port");
        let workers = [(&Worker::new("a"), &old), (&Worker::new("new"), &new)];
        let cluster = ClusterClient::builder(listed(workers), client_config()).with_strategy(ByName).start();
        connected(&cluster, "", 2).await;
        let client = NewLabelsClient::new(cluster.channel(""));
        let label = NewLabel::default;
        for _ in 0..3 {
            assert_eq!(client.print(label()).await.expect("a response"), "new");
            let mut items = client.repeat(label()).await.expect("the stream starts");
            assert_eq!(items.next().await.expect("an item").expect("no error"), "new");
            let labels = rpcnet::stream::iter([label()]);
            assert_eq!(client.collect(labels).await.expect("a response"), "new");
        }
        let only_old = ClusterClient::new(listed([(&Worker::new("a"), &old)]), client_config());
        connected(&only_old, "", 1).await;
        let client = NewLabelsClient::new(only_old.channel(""));
        let error = rpc(client.print(label()).await);
        assert_eq!(error.kind(), ErrorKind::UnknownMethod);
        assert!(error.to_string().contains("`print.label.remark` would be lost"), "{error}");
    });
}

#[test]
fn calls_end_if_many_workers_are_known_to_lack_the_method() {
    use labels::*;
    // A call that never yields would block its runtime, and so any timeout there.
    let (ended, has_ended) = mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let mut servers = Vec::new();
            for _ in 0..12 {
                let server = Server::builder(network::server().build().expect("a valid configuration"));
                servers.push(server.service(OldLabelsServer::new(Printer)).start().await.expect("a free port"));
            }
            let infos = servers.iter().enumerate();
            let infos = infos.map(|(number, server)| WorkerInfo::new(id(&format!("a{number}")), server.local_addr()));
            let cluster = ClusterClient::new(StaticWorkers::new(infos), client_config());
            connected(&cluster, "", 12).await;
            let client = NewLabelsClient::new(cluster.channel(""));
            // The first call learns from each worker which methods are incompatible.
            assert_eq!(rpc(client.print(NewLabel::default()).await).kind(), ErrorKind::UnknownMethod);
            assert!(client.repeat(NewLabel::default()).await.is_err());
            assert_eq!(rpc(client.print_again(NewLabel::default()).await).kind(), ErrorKind::UnknownMethod);
        });
        let _ = ended.send(());
    });
    has_ended.recv_timeout(Duration::from_secs(60)).expect("all calls end with the right error");
}

#[test]
fn method_is_unknown_until_its_worker_restarts_with_a_new_version() {
    network::run(async {
        let addr = reserved_addr();
        let worker = Worker::new("one");
        let old = serve_old(addr).await;
        let cluster = ClusterClient::new(listed([(&worker, &old)]), client_config());
        let client = connected(&cluster, "", 1).await;
        for _ in 0..3 {
            let error = rpc(client.name().await);
            assert_eq!((error.kind(), error.executed()), (ErrorKind::UnknownMethod, Executed::No), "{error}");
            assert!(error.to_string().contains("has this method"), "{error}");
        }
        within("the server to stop", old.shutdown_now()).await;
        drop(old);
        let _new = serve_at(&worker, addr).await;
        let asks_again = async {
            while client.name().await.is_err() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        within("an answer of the new version", asks_again).await;
    });
}

#[test]
fn node_that_took_over_an_address_gets_no_calls_for_the_previous_node() {
    network::run(async {
        let director = start(config("director")).await;
        let two = join(&Worker::new("two"), &director, &[("shard", "two")]).await;
        // Gossip still lists the previous node at the same address.
        let one = config("one").with_tag("shard", "one").with_server_addr(two.local_addr()).with_gossip_port(0);
        let one = ClusterMembership::new(one.build().expect("a valid configuration")).await.expect("a free port");
        one.join([director.to_seed()]).await.expect("the director runs");
        let cluster = ClusterClient::new(director, client_config());
        until("both nodes to be known", || {
            cluster.all_workers().iter().filter(|worker| worker.addr() == two.local_addr()).count() == 2
        })
        .await;
        let error = rpc(within("an error", WorkClient::new(cluster.channel("shard=one")).name()).await);
        assert!(error.to_string().contains("expected the node one"), "{error}");
        let client = connected(&cluster, "shard=two", 1).await;
        assert_eq!(client.name().await.expect("a response"), "two");
    });
}

#[test]
fn server_started_before_its_cluster_node_gets_no_calls_for_other_nodes() {
    network::run(async {
        let (_node, server, _bulk) = serve(config("two")).await;
        let previous = WorkerInfo::new(id("one"), server.local_addr()).as_node();
        let cluster = ClusterClient::new(StaticWorkers::new([previous]), client_config());
        let error = rpc(within("an error", WorkClient::new(cluster.channel("")).name()).await);
        assert!(error.to_string().contains("expected the node one"), "{error}");
    });
}
