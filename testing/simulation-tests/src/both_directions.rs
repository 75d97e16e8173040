//! Simulates a hub and a device that call each other. Each handler calls its caller back, three levels deep, while both
//! ends start more calls than they have permits.
//!
//! Without faults, every call must succeed and both ends must shut down completely. With faults, every call must end by
//! its deadline, no handler may run twice, and `executed()` must be true to the facts.

use std::{collections::HashMap, future::pending, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{TryStreamExt, future::join_all};
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use rpcnet::{Identity, ServerConfigBuilder, ShutdownOutcome, prelude::*, stream};
use tokio::time::{sleep, timeout};

use crate::{BuildSeeded, Ended, Report};

#[rpcnet::service]
trait Chain {
    /// Returns `payload` after `depth` nested callbacks.
    async fn nest(&self, id: u32, depth: u32, payload: Bytes) -> Result<Bytes, String>;
    /// Returns each request after `depth` nested callbacks.
    async fn relay(
        &self,
        id: u32,
        depth: u32,
        payloads: Streaming<Bytes>,
    ) -> Result<impl Stream<Item = Result<Bytes, String>>, String>;
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    Cancellations,
    Partition,
    Crash(&'static str),
    Shutdown(&'static str),
}

#[derive(Default)]
struct Log {
    /// How often the handler with this id and depth has run.
    runs: HashMap<(u32, u32), u32>,
    /// The calls that have not run according to their errors.
    never_ran: Vec<(u32, u32)>,
    ends: Vec<Ended>,
    violations: Vec<String>,
    /// The number of hosts whose calls have ended, and of hosts that have shut down.
    called: usize,
    stopped: usize,
}

#[derive(Clone)]
struct Host {
    name: &'static str,
    seed: u64,
    permits: u32,
    fault: Fault,
    fault_at: Duration,
    identity: Identity,
    log: Arc<Mutex<Log>>,
}

impl Chain for Host {
    async fn nest(&self, id: u32, depth: u32, payload: Bytes) -> Result<Bytes, String> {
        *self.log.lock().runs.entry((id, depth)).or_default() += 1;
        self.call_back(id, depth, payload).await
    }

    async fn relay(
        &self,
        id: u32,
        depth: u32,
        payloads: Streaming<Bytes>,
    ) -> Result<impl Stream<Item = Result<Bytes, String>>, String> {
        *self.log.lock().runs.entry((id, depth)).or_default() += 1;
        Ok(payloads.map_err(|error| error.to_string()).and_then(move |payload| self.call_back(id, depth, payload)))
    }
}

impl Host {
    async fn call_back(&self, id: u32, depth: u32, payload: Bytes) -> Result<Bytes, String> {
        sleep(Duration::from_millis((u64::from(id * 7 + depth * 3) + self.seed) % 8)).await;
        let Some(depth) = depth.checked_sub(1) else { return Ok(payload) };
        let caller = Context::current().and_then(|call| call.caller()).ok_or("no caller")?;
        self.note(id, depth, ChainClient::new(caller).nest(id, depth, payload).await).map_err(|error| error.to_string())
    }

    fn note<T>(&self, id: u32, depth: u32, result: Result<T, CallError<String>>) -> Result<T, CallError<String>> {
        let executed = result.as_ref().err().and_then(CallError::rpc_error).map(RpcError::executed);
        self.log.lock().never_ran.extend((executed == Some(Executed::No)).then_some((id, depth)));
        result
    }

    async fn run(self) -> turmoil::Result {
        let limit = |config: ServerConfigBuilder| {
            config.with_simulated_network().with_max_unary_calls_per_connection(self.permits).build()
        };
        let config = match self.name {
            HUB => ServerConfig::builder().with_bind_addr("0.0.0.0:7443").with_identity(self.identity.clone()),
            _ => ServerConfig::without_port(),
        };
        let server = Server::builder(limit(config.with_calls_to_clients(self.name == HUB))?);
        let server = server.service(ChainServer::new(self.clone())).start().await?;
        let client = match self.name {
            HUB => server.wait_for_peer(|_| true).await.ok_or("no peer")?.client,
            _ => {
                server
                    .connect("hub:7443", ClientConfig::trusting(&self.identity).with_simulated_network().build()?)
                    .await?
            }
        };
        let calls = async {
            let first = if self.name == HUB { 0 } else { 1000 };
            join_all((first..first + 3 * self.permits).map(|id| self.call(client.clone(), id))).await;
            self.log.lock().called += 1;
        };
        let shutdown = async {
            if self.fault == Fault::Shutdown(self.name) {
                sleep(self.fault_at).await;
            } else {
                while self.log.lock().called < 2 {
                    sleep(Duration::from_millis(10)).await;
                }
            }
            let outcome = server.shutdown(Duration::from_secs(60)).await;
            if outcome != ShutdownOutcome::Complete {
                self.log.lock().violations.push(format!("the shutdown of the {} ended with {outcome:?}", self.name));
            }
        };
        tokio::join!(calls, shutdown);
        self.log.lock().stopped += 1;
        pending().await
    }

    async fn call(&self, client: Client, id: u32) {
        let mut random = SmallRng::seed_from_u64(self.seed << 16 | u64::from(id));
        let size = if random.random_ratio(1, 24) { 70_000 } else { random.random_range(0..200) };
        let (payload, client) = (Bytes::from(vec![id as u8; size]), ChainClient::new(client).with_timeout(TIMEOUT));
        // Streams take no permits of unary calls, so their callbacks are not covered by the reserve.
        let is_stream = self.fault != Fault::None && random.random_ratio(1, 4);
        let is_cancelled = self.fault == Fault::Cancellations && random.random_bool(0.5);
        let patience = if is_cancelled { Duration::from_millis(random.random_range(0..100)) } else { TIMEOUT + SLACK };
        let call = async {
            if !is_stream {
                return self.note(id, DEPTH, client.nest(id, DEPTH, payload.clone()).await);
            }
            let items = self.note(id, DEPTH, client.relay(id, DEPTH, stream::iter([payload.clone()])).await)?;
            Ok(items.try_collect::<Vec<_>>().await?.concat().into())
        };
        let (result, mut log) = (timeout(patience, call).await, self.log.lock());
        let problem = match &result {
            Ok(Ok(response)) if *response != payload => Some("got another call's response".to_owned()),
            Ok(Ok(_)) if (0..=DEPTH).any(|depth| !log.runs.contains_key(&(id, depth))) => Some("has not run".into()),
            Ok(Err(error)) if self.fault == Fault::None => Some(format!("failed without a fault: {error}")),
            Ok(Err(error)) if !self.may_time_out() && error.to_string().contains("deadline") => Some(error.to_string()),
            Err(_) if !is_cancelled => Some("hangs".into()),
            _ => None,
        };
        log.violations.extend(problem.map(|problem| format!("call {id}: {problem}")));
        log.ends.push(match result {
            Ok(Ok(_)) => Ended::Ok,
            Ok(Err(CallError::Rpc(error))) => Ended::Failed(error.kind(), error.executed(), error.to_string()),
            Ok(Err(CallError::Application(_))) => Ended::Application,
            Err(_) => Ended::Dropped,
        });
    }

    /// Returns whether a call may have to wait until its deadline, because the other end is gone without a trace.
    fn may_time_out(&self) -> bool {
        matches!(self.fault, Fault::Partition | Fault::Crash(_) | Fault::Shutdown(HUB))
    }
}

/// Simulates one seed.
pub fn run(seed: u64) -> Report {
    let mut random = SmallRng::seed_from_u64(seed);
    let victim = if random.random_bool(0.5) { HUB } else { DEVICE };
    let faults = [Fault::Cancellations, Fault::Partition, Fault::Crash(victim), Fault::Shutdown(victim)];
    let fault = if seed.is_multiple_of(2) { Fault::None } else { faults[(seed / 2) as usize % faults.len()] };
    let (permits, fault_at) = (4 << random.random_range(0..3), Duration::from_millis(random.random_range(0..300)));
    let mut sim = turmoil::Builder::new()
        .enable_random_order()
        .simulation_duration(Duration::MAX)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(random.random_range(2..10)))
        .udp_capacity(4096)
        .repair_rate(1.0)
        .build_seeded(seed);
    let (identity, log) = (Identity::self_signed([HUB]).expect("a name"), Arc::<Mutex<Log>>::default());
    for name in [HUB, DEVICE] {
        let host = Host { name, seed, permits, fault, fault_at, identity: identity.clone(), log: Arc::clone(&log) };
        sim.host(name, move || host.clone().run());
    }
    let loss = if random.random_bool(0.5) { 0.0 } else { 0.02 };
    let repair_after = Duration::from_millis(random.random_range(10..3000));
    let (mut began, mut has_struck) = (None, false);
    while log.lock().stopped < 2 {
        if let Err(error) = sim.step() {
            log.lock().violations.push(error.to_string());
            break;
        }
        if sim.elapsed() > Duration::from_secs(120) {
            log.lock().violations.push("a host hangs".into());
            break;
        }
        // Faults and losses begin when both ends are making calls.
        if began.is_none()
            && [0..1000, 1000..2000].iter().all(|ids| log.lock().runs.keys().any(|(id, _)| ids.contains(id)))
        {
            began = Some(sim.elapsed());
        }
        let Some(since) = began.map(|began| sim.elapsed() - began) else { continue };
        sim.set_fail_rate(loss);
        match fault {
            Fault::Partition if since == fault_at => sim.partition(HUB, DEVICE),
            Fault::Partition if since == fault_at + repair_after => sim.repair(HUB, DEVICE),
            Fault::Crash(host) if since >= fault_at && !std::mem::replace(&mut has_struck, true) => {
                sim.crash(host);
                let mut log = log.lock();
                (log.called, log.stopped) = (log.called + 1, log.stopped + 1);
            }
            _ => {}
        }
    }
    let Log { runs, never_ran, ends, mut violations, .. } = std::mem::take(&mut *log.lock());
    violations.extend(runs.iter().filter(|(_, runs)| **runs > 1).map(|(call, _)| format!("{call:?} ran twice")));
    violations.extend(never_ran.iter().filter(|call| runs.contains_key(call)).map(|call| format!("{call:?} did run")));
    Report { violations: violations.into_iter().map(|violation| format!("{fault:?}: {violation}")).collect(), ends }
}

const HUB: &str = "hub";
const DEVICE: &str = "device";
const DEPTH: u32 = 3;
const TIMEOUT: Duration = Duration::from_secs(8);
/// How long after its deadline a call may end.
const SLACK: Duration = Duration::from_millis(10);
