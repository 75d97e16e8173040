//! One of three workers has lost its database, and still answers from its cache.

use std::{
    env,
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use rpcnet::{ErrorClass, HandlerError, prelude::*, stream};
use rpcnet_cluster::{ClusterChannel, ServerBuilderExt, TestCluster, TestClusterBuilder};
use simulation_tests::misses::{Entry, Miss, MissKind, Scenario};
use tokio::time::{sleep, timeout};

use crate::bounds;

/// The methods with a result return the name of their worker.
#[rpcnet::service]
trait Store {
    async fn cached(&self);
    async fn query(&self) -> Result<String, HandlerError>;
    async fn scan(&self) -> Result<impl Stream<Item = Result<String, HandlerError>>, HandlerError>;
    /// Has one slot.
    async fn train(&self) -> Result<String, HandlerError>;
    /// Waits for a change, which never happens.
    async fn poll(&self) {
        pending().await
    }
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Hangs,
    Fails,
}

/// The state of the worker [`BROKEN`].
#[derive(Default)]
struct Suspect {
    is_broken: AtomicBool,
    cache_hits: AtomicU32,
}

struct Worker {
    name: &'static str,
    fault: Fault,
    suspect: Arc<Suspect>,
}

impl Store for Worker {
    async fn cached(&self) {
        self.suspect.cache_hits.fetch_add(u32::from(self.name == BROKEN), Ordering::Relaxed);
        sleep(6 * WORK).await;
    }

    async fn query(&self) -> Result<String, HandlerError> {
        match self.fault {
            _ if self.name != BROKEN || !self.suspect.is_broken.load(Ordering::Relaxed) => {
                sleep(WORK).await;
                Ok(self.name.into())
            }
            Fault::Hangs => pending().await,
            Fault::Fails => Err(HandlerError::new(ErrorClass::Internal, "no database")),
        }
    }

    async fn scan(&self) -> Result<impl Stream<Item = Result<String, HandlerError>>, HandlerError> {
        Ok(stream::iter([Ok(self.query().await?)]))
    }

    async fn train(&self) -> Result<String, HandlerError> {
        self.query().await
    }
}

fn workers(fault: Fault, suspect: &Arc<Suspect>) -> TestClusterBuilder {
    [BROKEN, "b", "c"].into_iter().fold(TestCluster::builder(), |cluster, name| {
        let suspect = Arc::clone(suspect);
        cluster.with_node(name, async move |node| {
            let worker = Worker { name, fault, suspect: Arc::clone(&suspect) };
            let server = Server::builder(node.server_config().build()?).service(StoreServer::new(worker));
            let server = server.slots(1, ["Store.train"]);
            let server =
                server.enable_cluster(node.cluster_config().with_tag("role", "store").build()?).start().await?;
            node.serve(&server).await
        })
    })
}

type Client = StoreClient<ClusterChannel>;

/// Returns a client whose workers get calls of their cache all the time.
async fn busy_client(cluster: &TestCluster) -> Result<Client, RpcError> {
    let channel = cluster.channel("role=store");
    channel.wait_for_workers(3).await?;
    let client = StoreClient::new(channel).with_timeout(TIMEOUT);
    // Hanging queries would drive a few such calls away, and the whole worker would count as broken.
    for client in vec![client.clone(); 45] {
        tokio::spawn(async move {
            loop {
                client.cached().await.expect("the cache works");
            }
        });
    }
    Ok(client)
}

/// Starts calls at a steady rate, and returns the worker of each one that succeeds.
async fn at_steady_rate(count: u32, call: impl AsyncFn() -> Option<String>) -> Vec<Option<String>> {
    let call = &call;
    join_all((0..count).map(async |number| {
        sleep(number * INTERVAL).await;
        call().await
    }))
    .await
}

/// The most of 400 calls that may avoid a worker after its recovery.
const DIVERTED_MAX: f64 = 340.0;

fn check(fault: Fault, call: impl AsyncFn(&Client) -> Option<String> + 'static) {
    let suspect = Arc::new(Suspect { is_broken: true.into(), ..Suspect::default() });
    workers(fault, &suspect).run(async move |cluster| {
        let client = busy_client(&cluster).await?;
        let served = at_steady_rate(200, async || call(&client).await).await;
        let failed = served.iter().filter(|worker| worker.is_none()).count();
        // Five failures open the breaker. The others were in flight then, or are its probes.
        assert!(failed <= 16, "{failed} of 200 calls fail");
        suspect.cache_hits.store(0, Ordering::Relaxed);
        sleep(Duration::from_secs(2)).await;
        let cache_hits = suspect.cache_hits.load(Ordering::Relaxed);
        assert!(cache_hits >= 50, "the worker gets {cache_hits} of about 300 calls of its other method");

        suspect.is_broken.store(false, Ordering::Relaxed);
        // A worker stays the least loaded one for dozens of calls, so a share shows only in hundreds.
        let served = at_steady_rate(550, async || call(&client).await).await;
        let diverted = served[150..].iter().filter(|worker| worker.as_deref() != Some(BROKEN)).count();
        if let Some(miss) = Miss::above(DIVERTED_MAX, MissKind::DivertedCalls, diverted as f64) {
            let found = Entry { scenario: Scenario::BrokenMethod, seed: env::var("TEST_CLUSTER_SEED")?.parse()?, miss };
            bounds::unlisted(&[found]).map_or(Ok(()), Err)?;
        }
        Ok(())
    });
}

#[test]
fn worker_stops_getting_a_method_that_always_times_out() {
    check(Fault::Hangs, async |client| client.query().await.ok());
}

#[test]
fn worker_stops_getting_a_method_that_always_fails() {
    check(Fault::Fails, async |client| client.query().await.ok());
}

#[test]
fn worker_stops_getting_a_method_whose_callers_give_up() {
    check(Fault::Hangs, async |client| timeout(TIMEOUT / 2, client.query()).await.ok()?.ok());
}

#[test]
fn worker_stops_getting_a_stream_that_never_starts() {
    check(Fault::Hangs, async |client| client.scan().await.ok()?.next().await?.ok());
}

#[test]
fn worker_stops_getting_a_method_with_slots() {
    check(Fault::Hangs, async |client| client.train().await.ok());
}

#[test]
fn polls_that_end_by_their_timeout_stay_spread() {
    workers(Fault::Hangs, &Arc::default()).run(async |cluster| {
        let client = busy_client(&cluster).await?;
        let errors = at_steady_rate(300, async || client.poll().await.err().map(|error| error.to_string())).await;
        for name in [BROKEN, "b", "c"] {
            let polls = errors.iter().flatten().filter(|error| error.contains(&format!("at {name}:"))).count();
            assert!(polls >= 60, "{name} gets {polls} of 300 polls: {:?}", errors[0]);
        }
        Ok(())
    });
}

#[test]
fn polls_of_a_session_stay_with_its_worker() {
    workers(Fault::Hangs, &Arc::default()).run(async |cluster| {
        let _busy = busy_client(&cluster).await?;
        let client = StoreClient::new(cluster.channel("role=store").with_affinity("ada")).with_timeout(TIMEOUT);
        let usual = client.query().await?;
        for _ in 0..10 {
            let error = client.poll().await.expect_err("no change").to_string();
            assert!(error.contains(&format!("at {usual}:")), "{error}");
        }
        Ok(())
    });
}

const BROKEN: &str = "a";
const WORK: Duration = Duration::from_millis(50);
const INTERVAL: Duration = Duration::from_millis(60);
const TIMEOUT: Duration = Duration::from_secs(1);
