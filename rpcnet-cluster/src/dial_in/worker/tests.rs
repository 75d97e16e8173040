//! Tests of directors behind a name. The tests answer the lookups.

use std::net::SocketAddr;

use rpcnet::{Executed, Identity, ServerConfig};
use tokio::{
    sync::{Barrier, mpsc},
    time::Instant,
};

use super::*;
use crate::{ClusterChannel, ClusterClient, DialInWorkers};

const NAME: &str = "directors.test";

struct Setup {
    identity: Identity,
    answers: mpsc::Sender<Vec<SocketAddr>>,
    /// The method `hold` waits here twice.
    barrier: Arc<Barrier>,
    status: Arc<Status>,
    _worker: Server,
}

impl Setup {
    async fn new(scheme: &str) -> Self {
        let identity = Identity::self_signed([NAME]).expect("a valid name");
        let barrier = Arc::new(Barrier::new(2));
        let held = Arc::clone(&barrier);
        let hold = move |bytes| {
            let held = Arc::clone(&held);
            async move {
                held.wait().await;
                held.wait().await;
                Ok(bytes)
            }
        };
        let worker = Server::builder(ServerConfig::without_port().build().expect("valid"));
        let worker = worker.register("echo", async |bytes| Ok(bytes)).register("hold", hold);
        let worker = worker.start().await.expect("it needs no port");
        let (answers, received) = mpsc::channel::<Vec<SocketAddr>>(1);
        let received = Arc::new(tokio::sync::Mutex::new(received));
        let look_up: LookUp = Box::new(move |name, _| {
            let received = Arc::clone(&received);
            Box::pin(async move {
                let addrs = received.lock().await.recv().await.filter(|addrs| !addrs.is_empty());
                let addrs = addrs.ok_or_else(|| RpcError::of_channel(ErrorKind::Connection, Executed::No, "outage"))?;
                Ok(addrs.into_iter().map(|addr| name.resolved_to(addr)).collect())
            })
        });
        let dial_in = DialIn::new("worker", ClientConfig::trusting(&identity).build().expect("valid"));
        let status = dial_in.with_director(format!("{scheme}{NAME}:1")).start_with(&worker, look_up).expect("valid");
        Self { identity, answers, barrier, status, _worker: worker }
    }

    async fn director(&self) -> (Server, ClusterChannel) {
        let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(self.identity.clone());
        let config = config.with_tcp_fallback(true).with_calls_to_clients(true).build().expect("valid");
        let server = Server::builder(config).service(workers.service()).start().await.expect("a free port");
        (server, ClusterClient::new(workers, ClientConfig::development().build().expect("valid")).channel(""))
    }

    /// Returns when the next lookup has taken this answer. Without an address, it fails.
    async fn answer(&self, addrs: &[SocketAddr]) {
        self.answers.send(addrs.to_vec()).await.expect("the worker runs");
        drop(self.answers.reserve().await);
    }
}

async fn until(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "the condition stays false");
        sleep(Duration::from_millis(10)).await;
    }
}

async fn assert_serves(channel: &ClusterChannel) {
    until(|| channel.connected_count() == 1).await;
    assert_eq!(channel.call("echo", "abc").await.expect("a response"), "abc");
}

#[tokio::test]
async fn joins_all_directors_of_a_name_and_keeps_them_during_an_outage() {
    let setup = Setup::new("").await;
    let directors = [setup.director().await, setup.director().await];
    setup.answer(&[]).await;
    setup.answer(&directors.each_ref().map(|(server, _)| server.local_addr())).await;
    setup.status.last_failure.lock().take();
    setup.answer(&[]).await;
    until(|| setup.status.last_failure.lock().is_some()).await;
    for (_, channel) in &directors {
        assert_serves(channel).await;
    }
}

#[tokio::test]
async fn leaves_a_removed_director_after_its_calls() {
    let setup = Setup::new("tcp://").await;
    let (old, old_channel) = setup.director().await;
    let (new, new_channel) = setup.director().await;
    setup.answer(&[old.local_addr()]).await;
    assert_serves(&old_channel).await;
    let change = async {
        setup.barrier.wait().await;
        setup.answer(&[new.local_addr()]).await;
        assert_serves(&new_channel).await;
        until(|| old_channel.connected_count() == 0).await;
        setup.barrier.wait().await;
        Ok(())
    };
    tokio::try_join!(old_channel.call("hold", "abc"), change).expect("the call completes");
}

#[tokio::test]
async fn second_and_unused_addresses_cause_no_failure() {
    let setup = Setup::new("tcp://").await;
    let (director, channel) = setup.director().await;
    let first = director.local_addr();
    let second = (std::net::Ipv4Addr::LOCALHOST.to_ipv6_mapped(), first.port()).into();
    let not_listening = tokio::net::TcpSocket::new_v4().expect("a socket");
    not_listening.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let unused = not_listening.local_addr().expect("it is bound");
    setup.answer(&[unused, first]).await;
    assert_serves(&channel).await;
    let change = async {
        setup.barrier.wait().await;
        setup.answer(&[unused, first, second]).await;
        until(|| setup.status.accepted.count() == 2).await;
        assert_serves(&channel).await;
        setup.barrier.wait().await;
        Ok(())
    };
    tokio::try_join!(channel.call("hold", "abc"), change).expect("the call completes");
    assert_eq!(*setup.status.last_failure.lock(), None);
}

#[tokio::test]
async fn names_are_resolved_unless_a_proxy_does_that() {
    let identity = Identity::self_signed([NAME]).expect("a valid name");
    let config = ClientConfig::trusting(&identity).with_websocket_proxy(Some("http://127.0.0.1:1"));
    let config = config.build().expect("valid");
    for target in ["wss://directors.test/rpc", "unix:/director.sock", "127.0.0.1:1"].map(Target::from) {
        assert_eq!(target.each_address(&config).await.expect("no lookup"), [target]);
    }
    let name = Target::from("tcp://localhost:1");
    let addresses = name.each_address(&config).await.expect("a known name");
    assert!(addresses.contains(&name.resolved_to(([127, 0, 0, 1], 1).into())));
}
