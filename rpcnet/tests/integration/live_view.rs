//! A server's monitor tells what its calls wait for, and a program which of its connections are broken.

use std::{future::pending, sync::Mutex, time::Duration};

use rpcnet::{
    ErrorKind, Identity,
    channels::ConnectionState,
    monitoring::{MethodActivity, Wait, outgoing_connections},
    prelude::*,
    stream,
};

use crate::common::until;

#[rpcnet::service]
trait Stock {
    async fn count(&self);
    #[rpc(no_cancel)]
    async fn reserve(&self);
    async fn lock(&self);
    async fn export(&self) -> impl Stream<Item = Vec<u8>>;
}

static LOCK: Mutex<()> = Mutex::new(());

struct Hung;

impl Stock for Hung {
    async fn count(&self) {
        pending().await
    }

    async fn reserve(&self) {
        pending().await
    }

    async fn lock(&self) {
        drop(LOCK.lock());
    }

    async fn export(&self) -> impl Stream<Item = Vec<u8>> {
        stream::repeat(vec![7; 16 << 10])
    }
}

async fn start() -> (Server, StockClient) {
    let config = ServerConfig::development().with_io_threads(1).build().expect("valid");
    let builder = Server::builder(config).service(StockServer::new(Hung)).slots(1, ["Stock.count"]);
    let server = builder.start().await.expect("a free port");
    let client = connect(&server).await;
    (server, client)
}

async fn connect(server: &Server) -> StockClient {
    let config = ClientConfig::development().build().expect("valid");
    StockClient::connect(server.local_addr(), config).await.expect("it runs")
}

fn method(server: &Server, name: &str) -> MethodActivity {
    server.monitor().methods().into_iter().find(|method| method.name == name).expect("a method")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_calls_are_listed_with_the_reason_for_their_wait() {
    let (server, client) = start().await;
    // A connection's own calls wait for a slot in the client.
    let local = StockClient::new(server.channel());
    let _calls = [(); 2].map(|()| tokio::spawn(local.count()));
    let _unread = client.export().await.expect("a stream");
    client.with_timeout(Duration::from_millis(500)).reserve().await.expect_err("it hangs");
    until("a handler and a slot", || {
        method(&server, "Stock.count").waiting == [(Wait::Handler, 1), (Wait::Slot, 1)].into()
    })
    .await;
    until("a reader", || method(&server, "Stock.export").waiting == [(Wait::Reader, 1)].into()).await;
    until("an overdue handler", || method(&server, "Stock.reserve").overdue.is_some()).await;
    assert_eq!(method(&server, "Stock.export").overdue, None);
    let remote = server.monitor().connections().into_iter().find(|client| client.round_trip.is_some());
    assert!(remote.is_some_and(|client| client.recent_calls >= 2 && client.recent_response_bytes > 0), "{remote:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[allow(clippy::await_holding_lock, reason = "it makes the handler block")]
async fn handler_that_blocks_its_connection_is_overdue() {
    let (server, client) = start().await;
    // Only a method that has been fast starts in the task of its connection.
    for _ in 0..100 {
        client.lock().await.expect("a response");
    }
    let held = LOCK.lock();
    let _call = tokio::spawn(client.lock());
    until("an overdue handler", || method(&server, "Stock.lock").overdue.is_some()).await;
    drop(held);
    until("its end", || method(&server, "Stock.lock").calls_in_flight == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outgoing_connection_has_its_last_error_until_its_client_is_dropped() {
    let (server, trusting) = start().await;
    drop(trusting);
    let target = format!("localhost:{}", server.local_addr().port());
    let listed = || outgoing_connections().into_iter().find(|connection| connection.target == target);
    let stranger = Identity::self_signed(["localhost"]).expect("an identity");
    let client = Client::connect_lazy(target.as_str(), ClientConfig::trusting(&stranger).build().expect("valid"));
    let client = StockClient::new(client.expect("a valid target"));
    client.count().await.expect_err("an untrusted server");
    let connection = listed().expect("a connection");
    assert!(matches!(connection.state, ConnectionState::Disconnected(_)), "{connection:?}");
    assert_eq!(connection.last_error.map(|(error, _)| error.kind()), Some(ErrorKind::Tls));
    drop(client);
    until("its removal", || listed().is_none()).await;
}
