//! Compares the times of calls with one ideal queue, which has no network. `--nocapture` prints the ratios.

use std::{cmp::Reverse, collections::BinaryHeap};

use futures::future::join_all;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rpcnet::Executed;
use rpcnet_cluster::ClusterClient;
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use super::{ModelClient, caller, millis, source, workers};

const RATIO_MAX: f64 = 1.15;
/// When workers join, or one is killed.
const EVENT_MS: u64 = 500;

#[derive(Clone)]
struct Situation {
    name: &'static str,
    workers: usize,
    /// The number of the workers that join later.
    joining: usize,
    kills_one: bool,
    /// The arrival and the duration of each call, in milliseconds.
    calls: Vec<(u64, u64)>,
}

fn burst(workers: usize) -> Situation {
    Situation { name: "burst", workers, joining: 0, kills_one: false, calls: vec![(0, 200); 10 * workers] }
}

fn kill(workers: usize) -> Situation {
    Situation { name: "kill", kills_one: true, ..burst(workers) }
}

fn join(workers: usize) -> Situation {
    Situation { name: "join", joining: workers * 3 / 4, ..burst(workers) }
}

/// Random arrivals at 80% load. One call in ten takes a second, and the others 100 to 300 ms.
fn mixed(workers: usize, calls: usize) -> Situation {
    const MEAN_MS: f64 = 280.0;
    let mut random = StdRng::seed_from_u64(1 + simulation_tests::first_seed());
    let mut arrival = 0.0;
    let calls = (0..calls).map(|_| {
        arrival -= (1.0 - random.random::<f64>()).ln() * MEAN_MS / (0.8 * workers as f64);
        (arrival as u64, if random.random_bool(0.1) { 1000 } else { random.random_range(100..300) })
    });
    Situation { name: "mixed", calls: calls.collect(), ..burst(workers) }
}

impl Situation {
    /// Returns the time from arrival to response of the calls that succeed in one ideal queue.
    fn ideal_times(&self) -> Vec<u64> {
        let start_of = |worker| if worker < self.workers - self.joining { 0 } else { EVENT_MS };
        let mut free_at: BinaryHeap<_> = (0..self.workers).map(|worker| Reverse((start_of(worker), worker))).collect();
        let mut times = Vec::new();
        for &(arrival, duration) in &self.calls {
            let Reverse((free, worker)) = free_at.pop().expect("a worker");
            let end = free.max(arrival) + duration;
            if !(self.kills_one && worker == 0 && end > EVENT_MS) {
                free_at.push(Reverse((end, worker)));
                times.push(end - arrival);
            }
        }
        times
    }

    fn check(self) {
        self.clone().check_with(1);
        self.check_with(3);
    }

    fn check_with(self, callers: usize) {
        let (builder, log) = workers(self.workers, 1);
        builder.run(async move |cluster| {
            let known = watch::Sender::new(self.workers - self.joining);
            let mut clients = Vec::new();
            for _ in 0..callers {
                let config = cluster.node().client_config().with_timeout(millis(5000)).build()?;
                let channel = ClusterClient::new(source(&cluster, self.workers, &known), config).channel("");
                channel.wait_for_workers(self.workers - self.joining).await?;
                clients.push(ModelClient::new(channel));
            }
            let start = Instant::now();
            let calls = self.calls.iter().zip(0..).map(|(&(arrival, duration), id)| {
                let call = clients[id as usize % callers].work(id, duration);
                tokio::spawn(async move {
                    sleep_until(start + millis(arrival)).await;
                    call.await.map(|_| start.elapsed().as_millis() as u64 - arrival)
                })
            });
            let calls: Vec<_> = calls.collect();
            sleep(millis(EVENT_MS)).await;
            if self.joining > 0 {
                known.send_replace(self.workers);
            }
            if self.kills_one {
                cluster.kill("w0").await;
            }
            let mut times = Vec::new();
            for (result, id) in join_all(calls).await.into_iter().zip(0..) {
                match result? {
                    Ok(time) => times.push(time),
                    Err(error) => assert!(self.kills_one && log.0.lock().contains(&(id, "w0".into())), "{error}"),
                }
            }
            let ideal = self.ideal_times();
            assert_eq!(times.len(), ideal.len());
            let ([mean, p99], [ideal_mean, ideal_p99]) = (mean_and_p99(times), mean_and_p99(ideal));
            let ratios = [mean / ideal_mean, p99 / ideal_p99];
            let report =
                format!("{}, {} workers, {callers} callers: mean and p99 {ratios:.3?}", self.name, self.workers);
            assert!(ratios.iter().all(|ratio| *ratio <= RATIO_MAX), "{report}");
            show(&report);
            Ok(())
        });
    }
}

#[expect(clippy::print_stdout, reason = "the figures are for people")]
pub(super) fn show(report: &str) {
    println!("{report}");
}

fn mean_and_p99(mut times: Vec<u64>) -> [f64; 2] {
    times.sort_unstable();
    [times.iter().sum::<u64>() as f64 / times.len() as f64, times[times.len() * 99 / 100] as f64]
}

#[test]
fn burst_takes_turns() {
    burst(4).check();
}

#[test]
fn killed_worker_fails_only_its_running_call() {
    kill(4).check();
}

#[test]
fn joining_workers_take_waiting_calls() {
    join(8).check();
}

#[test]
fn short_calls_do_not_wait_behind_long_ones() {
    mixed(8, 400).check();
}

#[test]
#[ignore = "takes minutes; `.ci/release capacity` runs it"]
fn hundred_workers_act_as_one_queue() {
    [burst(100), kill(100), join(100), mixed(100, 1000)].into_iter().for_each(Situation::check);
}

#[test]
fn overload_keeps_the_slots_useful() {
    const CAPACITY_PER_SECOND: u64 = 20;
    const SECONDS: u64 = 12;
    /// The queue is full by this time.
    const WARM_UP_MS: u64 = 4000;
    for callers in [1, 3] {
        workers(4, 1).0.run(async move |cluster| {
            let config = || cluster.node().client_config().with_timeout(millis(1000));
            let channels = join_all((0..callers).map(|_| caller(&cluster, 4, config()))).await;
            let start = Instant::now();
            let per_second = CAPACITY_PER_SECOND * 3 / 2;
            let calls = (0..SECONDS * per_second).map(async |id| {
                sleep_until(start + millis(id * 1000 / per_second)).await;
                let result = ModelClient::new(channels[id as usize % callers].clone()).work(0, 200).await;
                result.map(|_| start.elapsed().as_millis() as u64)
            });
            let results = join_all(calls).await;
            let window = WARM_UP_MS..SECONDS * 1000;
            let successes = results.iter().flatten().filter(|ended| window.contains(ended)).count();
            let ratio = (successes * 1000) as f64 / (CAPACITY_PER_SECOND * (window.end - window.start)) as f64;
            assert!(ratio >= 0.9, "{ratio}");
            show(&format!("150% load, {callers} callers: {ratio:.3} of the capacity"));
            for caller in 0..callers {
                let own = results.iter().skip(caller).step_by(callers).flatten().filter(|ended| window.contains(ended));
                let own = own.count();
                assert!(2 * own * callers >= successes, "caller {caller} has {own} of {successes} successes");
            }
            // Calls start although their time is short until the queue has lost some, and when no more arrive.
            let overloaded = (WARM_UP_MS * per_second / 1000) as usize..results.len() - per_second as usize;
            let errors = results[overloaded].iter().filter_map(|result| result.as_ref().err());
            for error in errors {
                assert_eq!(error.rpc_error().map(|error| error.executed()), Some(Executed::No), "{error}");
            }
            Ok(())
        });
    }
}
