//! Only bytes count towards a budget, and no call waits for memory that its own callers hold.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use rpcnet::{
    ErrorKind, Executed, Service,
    prelude::*,
    services::{EncodedCall, Reply, ServiceDescriptor},
    stream,
};
use tokio::{sync::Semaphore, time::sleep};

use crate::common::{self, development, network};

const MESSAGE_BYTES: usize = 200_000;
const BUDGET_BYTES: usize = 8 << 20;

#[rpcnet::service]
trait Store {
    async fn recurse(&self, levels: u8, data: Bytes) -> Result<(), String>;
    async fn report(&self, rows: Streaming<Bytes>) -> impl Stream<Item = usize>;
    async fn hold(&self, data: Bytes);
    #[rpc(no_cancel)]
    async fn render(&self, input: Bytes, millis: u64) -> Bytes;
}

#[derive(Clone)]
struct Node {
    own_client: Arc<OnceLock<StoreClient>>,
    /// `hold` returns when this is closed.
    released: Arc<Semaphore>,
}

impl Store for Node {
    async fn recurse(&self, levels: u8, data: Bytes) -> Result<(), String> {
        let Some(levels) = levels.checked_sub(1) else { return Ok(()) };
        let client = self.own_client.get().expect("connected");
        client.recurse(levels, data).await.map_err(|error| match error {
            CallError::Application(text) => text,
            CallError::Rpc(error) => format!("{:?}, {:?}: {error}", error.kind(), error.executed()),
        })
    }

    async fn report(&self, rows: Streaming<Bytes>) -> impl Stream<Item = usize> {
        rows.map(|row| row.map_or(0, |row| row.len()))
    }

    async fn hold(&self, _data: Bytes) {
        let _ = self.released.acquire().await;
    }

    async fn render(&self, _input: Bytes, millis: u64) -> Bytes {
        sleep(Duration::from_millis(millis)).await;
        message()
    }
}

async fn start() -> (Server, Node) {
    let node = Node { own_client: Arc::default(), released: Arc::new(Semaphore::new(0)) };
    let server = serve(StoreServer::new(node.clone())).await;
    let client = connect(&server).await;
    node.own_client.get_or_init(|| client);
    (server, node)
}

async fn serve(service: impl Service) -> Server {
    let config = development().with_max_message_size(256 << 10).with_memory_budget(BUDGET_BYTES);
    Server::builder(config.build().expect("valid")).service(service).start().await.expect("a free port")
}

async fn connect(server: &Server) -> StoreClient {
    StoreClient::new(common::raw_client(server).await).with_timeout(common::BULK_TIMEOUT)
}

fn message() -> Bytes {
    vec![7; MESSAGE_BYTES].into()
}

#[test]
fn nested_calls_complete_while_their_callers_fill_the_budget() {
    network::run(async {
        let (server, _) = start().await;
        let clients = join_all((0..20).map(|_| connect(&server))).await;
        let calls = clients.iter().cycle().take(60).map(|client| client.recurse(2, message()));
        try_join_all(calls).await.expect("no call waits for its callers");
    });
}

#[test]
fn call_whose_callers_hold_all_memory_is_refused_before_its_deadline() {
    network::run(async {
        let (server, _) = start().await;
        let client = connect(&server).await.with_timeout(Duration::from_secs(20));
        let error = client.recurse(100, message()).await.expect_err("the chain needs more than two budgets");
        let CallError::Application(text) = error else { panic!("{error}") };
        assert!(text.starts_with("Overloaded, No") && text.contains("with_memory_budget"), "{text}");
        assert!(server.monitor().refusals().any(|refusal| refusal == ("out_of_memory", 1)));
    });
}

#[rpcnet::service]
trait Relay {
    /// Calls itself, and after the last step uploads to a store that calls nobody.
    async fn pass(&self, steps: u8) -> Result<(), String>;
}

impl Relay for Arc<OnceLock<(RelayClient, StoreClient)>> {
    async fn pass(&self, steps: u8) -> Result<(), String> {
        let (relay, store) = self.get().expect("connected");
        // The store may refuse such calls after a pause of 2 s. In real time, the transfers add to that pause.
        let millis = if network::is_simulated() { 2000 } else { 200 };
        match steps.checked_sub(1) {
            Some(steps) => relay.pass(steps).await.map_err(|error| error.to_string()),
            None => store.render(message(), millis).await.map(drop).map_err(|error| error.to_string()),
        }
    }
}

#[test]
fn uploads_at_many_depths_wait_for_a_store_that_keeps_moving() {
    network::run(async {
        let clients = Arc::<OnceLock<_>>::default();
        let (relay, (store, _)) = (serve(RelayServer::new(Arc::clone(&clients))).await, start().await);
        let relay_client = RelayClient::new(common::raw_client(&relay).await).with_timeout(common::BULK_TIMEOUT);
        let store_client = connect(&store).await;
        let (client, _) = clients.get_or_init(|| (relay_client, store_client));
        for depths in [0..8, 16..17] {
            try_join_all(depths.cycle().take(100).map(|steps| client.pass(steps))).await.expect("all calls wait");
        }
    });
}

#[test]
fn idle_uploads_return_their_credit_and_can_continue() {
    const STREAMS: usize = 20;
    const ROWS: usize = 10;
    network::run(async {
        let (server, _) = start().await;
        let client = connect(&server).await;
        let mut streams = Vec::new();
        for _ in 0..STREAMS {
            let (rows, sent) = futures::channel::mpsc::unbounded();
            streams.push((rows, client.report(sent).await.expect("a stream")));
        }
        for _ in 0..2 {
            for (rows, sizes) in &mut streams {
                (0..ROWS).for_each(|_| rows.unbounded_send(vec![7; 4000].into()).expect("the call is open"));
                let sizes: Vec<_> = sizes.take(ROWS).map(|size| size.expect("an item")).collect().await;
                assert_eq!(sizes, [4000; ROWS]);
            }
            let held = || server.monitor().load().memory_for_messages;
            common::until("the idle streams hold little", || held() <= BUDGET_BYTES / 4).await;
        }
        let many = stream::repeat(Bytes::from(vec![7; 4000])).take(1000);
        assert_eq!(client.report(many).await.expect("a stream").count().await, 1000);
    });
}

#[test]
fn client_encodes_only_a_part_of_the_requests_that_a_full_server_cannot_take() {
    const CALLS: usize = 500;
    /// The requests that fit into 64 MiB at the client, and into the server's budget.
    const ENCODED_MAX: usize = ((64 << 20) + BUDGET_BYTES) / MESSAGE_BYTES;
    network::run(async {
        let (server, node) = start().await;
        let (client, data) = (connect(&server).await, message());
        let calls = tokio::spawn(try_join_all((0..CALLS).map(|_| client.hold(data.clone()))));
        common::until("calls wait at the server", || server.calls_in_flight() > ENCODED_MAX * 3 / 4).await;
        let hasty = client.with_timeout(Duration::from_secs(2)).hold(data).await.expect_err("the server is full");
        assert_eq!((hasty.kind(), hasty.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        assert!(server.calls_in_flight() <= ENCODED_MAX, "{} requests are announced", server.calls_in_flight());
        node.released.close();
        calls.await.expect("no panic").expect("all calls get their turn");
    });
}

/// Asks a director for `calls` large responses at once. The requests have `input_bytes`.
async fn render_all(director: &Server, calls: usize, input_bytes: usize) {
    let (client, input) = (connect(director).await, Bytes::from(vec![7; input_bytes]));
    let images =
        try_join_all((0..calls).map(|_| client.render(input.clone(), 2000))).await.expect("no response is lost");
    assert!(images.iter().all(|image| *image == message()));
}

#[test]
fn responses_of_a_worker_wait_for_their_director() {
    const CALLS: usize = 3 * BUDGET_BYTES / MESSAGE_BYTES;
    network::run(async {
        let (worker, _) = start().await;
        let director = serve(StoreServer::forward(common::raw_client(&worker).await)).await;
        // The second burst is expected to have large responses, and the third has streams of its own.
        for input_bytes in [0, 0, 70_000] {
            render_all(&director, CALLS, input_bytes).await;
        }
    });
}

/// Hides from its server that a service forwards its calls.
#[derive(Clone)]
struct Wrapped<S>(S);

impl<S: Service> Service for Wrapped<S> {
    const DESCRIPTOR: &'static ServiceDescriptor = S::DESCRIPTOR;

    fn call(self, call: EncodedCall) -> impl Future<Output = Reply> + Send {
        self.0.call(call)
    }
}

#[test]
fn wrapped_director_receives_large_responses_under_load() {
    network::run(async {
        let (worker, _) = start().await;
        let director = serve(Wrapped(StoreServer::forward(common::raw_client(&worker).await))).await;
        render_all(&director, BUDGET_BYTES / MESSAGE_BYTES, 0).await;
    });
}
