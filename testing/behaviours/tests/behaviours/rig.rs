//! The interface against which rows are written.

use std::time::Duration;

use futures::{FutureExt, future::RemoteHandle};
use metrics_exporter_prometheus::PrometheusHandle;
use tokio::{runtime::Handle, time::sleep};

use crate::{
    callers::{Caller, Outcome, Request},
    columns::{Column, Entrance},
    entrances::Servers,
    service::{Handler, Method},
    sessions::Login,
    settings::WORKER_THREADS,
};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A call in progress. Dropping it cancels the call.
pub(crate) type RunningCall = RemoteHandle<Outcome>;

/// A caller and a handler, connected as a column describes.
pub(crate) struct Rig {
    pub(crate) column: Column,
    pub(crate) handler: Handler,
    pub(crate) servers: Servers,
    caller: Box<dyn Caller>,
    metrics: PrometheusHandle,
}

impl Rig {
    pub(crate) async fn start(column: Column, login: Login, metrics: PrometheusHandle) -> Self {
        let handler = Handler::default();
        let (servers, caller) = Servers::start(column, login, &handler).await;
        Self { column, handler, servers, caller, metrics }
    }

    /// Returns a method for each kind of call that the entrance can make.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = Method> {
        Method::KINDS.into_iter().filter(|kind| self.column.entrance != Entrance::Http || !kind.streams_requests())
    }

    /// Starts a call without options.
    pub(crate) fn call(&self, method: Method, words: &[&str]) -> RunningCall {
        self.send(Request::new(method, words))
    }

    /// Starts a call in a task of its own.
    pub(crate) fn send(&self, request: Request) -> RunningCall {
        let (task, call) = self.prepare(request).remote_handle();
        tokio::spawn(task);
        call
    }

    /// Returns a call that runs in the task that awaits it.
    pub(crate) fn prepare(&self, request: Request) -> impl Future<Output = Outcome> + use<> {
        let method = request.method;
        let answers = request.answers.clone();
        self.caller.call(request).map(move |ending| Outcome { method, answers: answers.entries(), ending })
    }

    /// Returns the sum of the series of a metric that have all of `label_values`.
    pub(crate) fn metric(&self, name: &str, label_values: &[&str]) -> usize {
        let text = self.metrics.render();
        text.lines()
            .filter_map(|line| line.strip_prefix(name)?.rsplit_once(' '))
            .filter(|(labels, _)| label_values.iter().all(|value| labels.contains(&format!("\"{value}\""))))
            .map(|(_, value)| value.parse::<usize>().expect("a count"))
            .sum()
    }

    /// Waits until exactly `count` calls wait for a slot, in a client or at the worker.
    pub(crate) async fn until_queued(&self, count: usize) {
        until(|| {
            let load = self.servers.worker().monitor().load();
            self.metric("rpcnet_client_queued_calls", &[]) + load.calls_in_flight == load.used_slots + count
        })
        .await;
        // A call is counted just before it takes its place in the queue.
        until(is_runtime_idle).await;
    }

    /// Waits until no handler runs, and no server counts a call, a stream or a slot as used.
    pub(crate) async fn until_calls_are_released(&self) {
        for server in self.servers.chain.iter().rev() {
            until(|| {
                let load = server.monitor().load();
                load.calls_in_flight + load.streaming_calls + load.used_slots == 0
            })
            .await;
        }
        self.handler.stopped.until_len(self.handler.started.len()).await;
    }
}

/// Waits for a state that has no event.
pub(crate) async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether no task is running or ready. Rows themselves do not run on the runtime's workers.
fn is_runtime_idle() -> bool {
    let runtime = Handle::current().metrics();
    let counts = || (0..WORKER_THREADS).map(|worker| runtime.worker_park_unpark_count(worker)).collect::<Vec<_>>();
    let before = counts();
    let are_all_parked = before.iter().all(|count| count % 2 == 1);
    are_all_parked && runtime.global_queue_depth() == 0 && counts() == before
}
