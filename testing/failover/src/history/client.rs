//! The client, which makes the calls of the current phase and records their results.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    future::pending,
    ops::Range,
    time::Duration,
};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use rpcnet::{Channel, interceptors::SendBearerToken, prelude::*};
use rpcnet_cluster::ClusterChannel;
use tokio::{sync::watch, time::sleep};

use super::{
    event::{CallResult, Entrance, Event, Executed, KINDS_OF_CALLS, Method, PATIENT_MS, Phase, Plan},
    faults::pick,
    http,
    jobs::{Job, JobsClient},
    journal::{Reader, record, start_sampling},
    layout::{ALL_SLOTS, CLIENT_TOKEN, Node, Seed},
};
use crate::Outcome;

const CALL_INTERVAL_MS: Range<u64> = 0..100;
/// The long pause makes it likely that a fault hits a running call.
const RESPONSE_PAUSES_MS: [u64; 6] = [0, 0, 10, 100, 600, 2000];
const ITEM_PAUSE_MS: Range<u64> = 0..120;
const ITEMS: Range<u64> = 1..10;
const SMALL_REPEATS: Range<usize> = 1..50;
/// Makes messages of more than 64 KiB.
const LARGE_REPEATS: Range<usize> = 12_000..16_000;
const LARGE_SHARE: f64 = 0.03;
const SHORT_TIMEOUT_MS: Range<u64> = 5..700;
const SHORT_TIMEOUT_SHARE: f64 = 0.2;
const CANCEL_AFTER_MS: Range<u64> = 0..200;
const CANCELLED_SHARE: f64 = 0.125;
const SUBSCRIPTIONS: usize = 3;
const SUBSCRIPTION_PAUSE_MS: u64 = 200;
/// How long each call keeps its slot when the client fills all of them.
const FILL_MS: u64 = 2000;
/// A call may end this many ticks after its deadline. A stop of the process takes only one of them.
const GRACE_TICKS: usize = 20;
const TICK: Duration = Duration::from_millis(25);

pub(super) async fn run(seed: Seed) -> Outcome {
    let directors = seed.channel_to(&Node::DIRECTORS)?;
    start_sampling(Some(directors.clone()));
    let random = StdRng::seed_from_u64(!seed.0);
    let mut load =
        Load { seed, directors, single_directors: BTreeMap::new(), random, calls: 0, phase: watch::Sender::default() };
    let mut history = Reader::from_start()?;
    loop {
        sleep(Duration::from_millis(load.random.random_range(CALL_INTERVAL_MS))).await;
        for entry in history.read()? {
            if let Event::Phase(phase) = entry.event {
                load.enter(phase).await?;
            }
        }
        if has_load(*load.phase.borrow()) {
            load.call_at_random();
        }
    }
}

fn has_load(phase: Phase) -> bool {
    matches!(phase, Phase::Calm | Phase::Graceful | Phase::Faults | Phase::Healed)
}

struct Load {
    seed: Seed,
    directors: ClusterChannel,
    single_directors: BTreeMap<Node, ClusterChannel>,
    random: StdRng,
    calls: u64,
    phase: watch::Sender<Phase>,
}

impl Load {
    async fn enter(&mut self, phase: Phase) -> Outcome {
        let previous = self.phase.send_replace(phase);
        if has_load(phase) && !has_load(previous) {
            (0..SUBSCRIPTIONS).for_each(|_| self.subscribe());
        }
        if let Phase::Capacity(director) = phase {
            self.fill_slots(director).await?;
        }
        Ok(())
    }

    fn next_job(&mut self, pause_ms: u64, items: u64) -> Job {
        self.calls += 1;
        Job { call: self.calls, pause_ms, repeats: self.random.random_range(SMALL_REPEATS), items }
    }

    fn subscribe(&mut self) {
        let job = self.next_job(SUBSCRIPTION_PAUSE_MS, u64::MAX);
        let plan = Plan { method: Method::Watch, entrance: Entrance::Director, timeout_ms: None, responses: job.items };
        let mut phase = self.phase.subscribe();
        let load_ends = async move { drop(phase.wait_for(|phase| !has_load(*phase)).await) };
        tokio::spawn(call(self.directors.clone(), plan, job, load_ends));
    }

    async fn fill_slots(&mut self, director: Node) -> Outcome {
        let channel = match self.single_directors.entry(director) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => new.insert(self.seed.channel_to(&[director])?).clone(),
        };
        channel.ready().await?;
        let plan =
            Plan { method: Method::Put, entrance: Entrance::Director, timeout_ms: Some(PATIENT_MS), responses: 1 };
        for _ in 0..ALL_SLOTS {
            tokio::spawn(call(channel.clone(), plan, self.next_job(FILL_MS, 0), pending()));
        }
        Ok(())
    }

    fn call_at_random(&mut self) {
        let (entrance, method) = pick(&mut self.random, &KINDS_OF_CALLS);
        let pause_ms = match method {
            Method::Feed | Method::Upload | Method::Chat => self.random.random_range(ITEM_PAUSE_MS),
            _ => pick(&mut self.random, &RESPONSE_PAUSES_MS),
        };
        let items = self.random.random_range(ITEMS);
        let mut job = self.next_job(pause_ms, items);
        if self.random.random_bool(LARGE_SHARE) {
            job.repeats = self.random.random_range(LARGE_REPEATS);
        }
        let is_short = entrance == Entrance::Director && self.random.random_bool(SHORT_TIMEOUT_SHARE);
        let timeout_ms = Some(if is_short { self.random.random_range(SHORT_TIMEOUT_MS) } else { PATIENT_MS });
        let responses = if matches!(method, Method::Feed | Method::Chat) { items } else { 1 };
        let cancel_ms = self.random.random_bool(CANCELLED_SHARE).then(|| self.random.random_range(CANCEL_AFTER_MS));
        let plan = Plan { method, entrance, timeout_ms, responses };
        tokio::spawn(call(self.directors.clone(), plan, job, after(cancel_ms)));
    }
}

async fn after(millis: Option<u64>) {
    match millis {
        Some(millis) => sleep(Duration::from_millis(millis)).await,
        None => pending().await,
    }
}

async fn call(channel: ClusterChannel, plan: Plan, job: Job, cancelled: impl Future<Output = ()>) {
    record(Event::Called { call: job.call, plan });
    let returned = async {
        match plan.entrance {
            Entrance::Director => call_director(channel, plan, job).await.map_or_else(failure, |()| CallResult::Ok),
            Entrance::Gateway => http::call(plan.method, job).await,
        }
    };
    let late = async {
        after(plan.timeout_ms).await;
        for _ in 0..GRACE_TICKS {
            sleep(TICK).await;
        }
    };
    let result = tokio::select! {
        biased;
        result = Box::pin(returned) => result,
        () = cancelled => CallResult::Cancelled,
        () = late => CallResult::Late,
    };
    record(Event::Returned { call: job.call, result });
}

async fn call_director(channel: ClusterChannel, plan: Plan, job: Job) -> Result<(), CallError<String>> {
    let token = SendBearerToken::new(CLIENT_TOKEN).expect("a valid token");
    let mut client = JobsClient::new(channel.with_interceptor(token));
    if let Some(millis) = plan.timeout_ms {
        client = client.with_timeout(Duration::from_millis(millis));
    }
    let response = match plan.method {
        Method::Put => client.put(job, job.payload(0)).await?,
        Method::Get => client.get(job, job.payload(0)).await?,
        Method::Commit => client.commit(job, job.payload(0)).await?,
        Method::Poke => client.poke(job, job.payload(0)).await?,
        Method::Peek => client.peek(job, job.payload(0)).await?,
        Method::Upload => client.upload(job, job.stream_from(0)).await?,
        Method::Feed => return read(job, client.feed(job, 0).await?).await,
        Method::Watch => return read(job, client.watch(job, 0).await?).await,
        Method::Chat => return read(job, client.chat(job, job.stream_from(0)).await?).await,
    };
    job.receive(&response);
    Ok(())
}

async fn read(job: Job, mut items: ResponseStream<String, String>) -> Result<(), CallError<String>> {
    while let Some(item) = items.next().await {
        job.receive(&item?);
    }
    Ok(())
}

fn failure(error: CallError<String>) -> CallResult {
    let executed = match error.rpc_error().map(RpcError::executed) {
        Some(rpcnet::Executed::No) => Executed::No,
        Some(rpcnet::Executed::Yes) | None => Executed::Yes,
        Some(_) => Executed::Maybe,
    };
    CallResult::Failed(executed, error.to_string())
}
