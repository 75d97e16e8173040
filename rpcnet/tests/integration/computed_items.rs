//! An item never waits for a later one, which a stream may compute without yielding.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    thread,
    time::Duration,
};

use futures::{TryStreamExt, stream::BoxStream};
use parking_lot::{Condvar, Mutex};
use rpcnet::{AnyChannel, InProcess, prelude::*, stream};

use crate::common::{application::Application, development, network, rpc};

#[rpcnet::service]
trait Model {
    async fn download(&self, form: Form) -> impl Stream<Item = Vec<u8>>;
    async fn upload(&self, items: Streaming<Vec<u8>>) -> Result<(), String>;
    async fn chat(&self, items: Streaming<Vec<u8>>) -> impl Stream<Item = ()>;
}

/// The items that are ready before a long computation.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
struct Form {
    waits_first: bool,
    items: u32,
    bytes: usize,
}

const FORMS: [Form; 5] = [
    Form { waits_first: false, items: 1, bytes: 1 },
    Form { waits_first: false, items: 3, bytes: 1 },
    Form { waits_first: true, items: 1, bytes: 1 },
    Form { waits_first: true, items: 3, bytes: 1 },
    Form { waits_first: false, items: 2, bytes: 20_000 },
];

/// The number of items that have arrived at the other end.
#[derive(Clone, Default)]
struct Arrivals(Arc<(Mutex<u32>, Condvar)>);

impl Arrivals {
    fn count(&self) {
        let (count, changed) = &*self.0;
        *count.lock() += 1;
        changed.notify_all();
    }

    /// Returns the items of `form`. The end of the stream blocks its thread until they have arrived.
    fn items(&self, form: Form) -> BoxStream<'static, Vec<u8>> {
        let arrivals = self.clone();
        let end = std::iter::from_fn(move || {
            let (count, changed) = &*arrivals.0;
            let mut count = count.lock();
            changed.wait_while_for(&mut count, |count| *count < form.items, PATIENCE);
            assert_eq!(std::mem::take(&mut *count), form.items, "{form:?}");
            None
        });
        let items = stream::iter((0..form.items).map(move |_| vec![0; form.bytes]).chain(end));
        let wait = async move {
            if form.waits_first {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            items
        };
        stream::once(wait).flatten().boxed()
    }
}

impl Model for Arrivals {
    async fn download(&self, form: Form) -> impl Stream<Item = Vec<u8>> {
        self.items(form)
    }

    async fn upload(&self, items: Streaming<Vec<u8>>) -> Result<(), String> {
        items.map_ok(|_| self.count()).try_collect().await.map_err(|error| error.to_string())
    }

    async fn chat(&self, items: Streaming<Vec<u8>>) -> impl Stream<Item = ()> {
        items.map(|_| self.count())
    }
}

const PATIENCE: Duration = Duration::from_secs(10);

/// Starts a server on a runtime of its own, as in another process. Returns a client for each kind of channel.
async fn start(application: &Application, arrivals: &Arrivals) -> (Server, Vec<ModelClient<AnyChannel>>) {
    let config = development();
    #[cfg(feature = "tcp")]
    let config = config.with_tcp_fallback(true);
    let server = Server::builder(config.build().expect("valid")).service(ModelServer::new(arrivals.clone()));
    let server = application.start(server).await;
    let mut channels = vec![AnyChannel::new(InProcess::new(ModelServer::new(arrivals.clone())))];
    for scheme in if cfg!(feature = "tcp") { &["", "tcp://"][..] } else { &[""] } {
        let client =
            Client::connect(format!("{scheme}{}", server.local_addr()), network::client().build().expect("valid"));
        channels.push(AnyChannel::new(client.await.expect("a connection")));
    }
    (server, channels.into_iter().map(ModelClient::new).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_arrive_while_the_next_one_is_computed() {
    for form in FORMS {
        let arrivals = Arrivals::default();
        let application = Application::with_workers(2);
        let (_server, clients) = start(&application, &arrivals).await;
        for client in clients {
            // After these quick calls, the handler runs on a worker.
            for form in [Form::default(); 20].into_iter().chain([form]) {
                let items = client.download(form).await.expect("a stream");
                items.map_ok(|_| arrivals.count()).try_collect::<()>().await.expect("all items");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_arrive_while_the_next_one_is_computed() {
    let arrivals = Arrivals::default();
    let application = Application::with_workers(2);
    let (_server, clients) = start(&application, &arrivals).await;
    for (client, form) in clients.iter().flat_map(|client| FORMS.map(|form| (client, form))) {
        client.upload(arrivals.items(form)).await.expect("a response");
        tokio::spawn(client.upload(arrivals.items(form))).await.expect("no panic").expect("a response");
        let responses = client.chat(arrivals.items(form)).await.expect("a stream");
        responses.try_collect::<()>().await.expect("all responses");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn deadline_ends_an_upload_whose_only_thread_computes() {
    const STEP: Duration = Duration::from_millis(2);
    const STEPS_IN_TIME: u32 = 50;
    let application = Application::with_workers(2);
    let server = Server::builder(development().build().expect("valid")).service(ModelServer::new(Arrivals::default()));
    let server = application.start(server).await;
    let client = ModelClient::new(crate::common::raw_client(&server).await).with_timeout(STEPS_IN_TIME * STEP);
    let computed = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&computed);
    let items = (0..10 * STEPS_IN_TIME).map(move |_| {
        thread::sleep(STEP);
        counter.fetch_add(1, Ordering::Relaxed);
        Vec::new()
    });
    assert_eq!(rpc(client.upload(stream::iter(items)).await).kind(), ErrorKind::DeadlineExceeded);
    assert!(computed.load(Ordering::Relaxed) < 2 * STEPS_IN_TIME, "{computed:?}");
}
