//! Hooks for the shutdown of a server, and readiness checks.

use std::{collections::BTreeMap, future::Future, mem, pin::Pin, sync::Arc};

use parking_lot::Mutex;
use tokio::{runtime::Handle, task::JoinSet};

use crate::call::NotReady;

/// An async function that runs once.
pub(super) type Hook = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = ()> + Send>> + Send>;

/// A readiness check, which returns the reason if the component is not ready.
type ReadinessCheck = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

/// A function that returns a value for the health service.
type Value = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The hooks and readiness checks of a server.
#[derive(Default)]
pub(crate) struct Hooks {
    draining: Mutex<Vec<Hook>>,
    stopped: Mutex<Vec<Hook>>,
    checks: Mutex<Vec<(String, ReadinessCheck)>>,
    values: Mutex<BTreeMap<String, Value>>,
}

impl Hooks {
    pub(super) fn on_drain<F: Future<Output = ()> + Send + 'static>(&self, hook: impl FnOnce() -> F + Send + 'static) {
        self.draining.lock().push(Box::new(|| Box::pin(hook())));
    }

    pub(super) fn on_stopped<F: Future<Output = ()> + Send + 'static>(
        &self,
        hook: impl FnOnce() -> F + Send + 'static,
    ) {
        self.stopped.lock().push(Box::new(|| Box::pin(hook())));
    }

    pub(super) fn add_readiness_check(
        &self,
        name: String,
        check: impl Fn() -> Result<(), String> + Send + Sync + 'static,
    ) {
        self.checks.lock().push((name, Arc::new(check)));
    }

    pub(super) fn add_readiness_value(&self, name: String, value: impl Fn() -> u64 + Send + Sync + 'static) {
        self.values.lock().insert(name, Arc::new(value));
    }

    /// Calls the registered functions, and returns their values for the health service.
    pub(crate) fn values(&self) -> BTreeMap<String, u64> {
        let values = self.values.lock().clone();
        values.into_iter().map(|(name, value)| (name, value())).collect()
    }

    /// Starts the `on_drain` hooks that have not run yet.
    pub(super) fn start_drain_hooks(&self, runtime: &Handle) -> JoinSet<()> {
        start(mem::take(&mut *self.draining.lock()), runtime)
    }

    /// Starts the `on_stopped` hooks that have not run yet.
    pub(super) fn start_stop_hooks(&self, runtime: &Handle) -> JoinSet<()> {
        start(mem::take(&mut *self.stopped.lock()), runtime)
    }

    /// Removes all hooks, and returns the `on_stopped` hooks if there are any.
    pub(super) fn take_stop_hooks(&self) -> Option<Vec<Hook>> {
        self.draining.lock().clear();
        let stopped = mem::take(&mut *self.stopped.lock());
        (!stopped.is_empty()).then_some(stopped)
    }

    pub(super) fn readiness(&self) -> Result<(), NotReady> {
        // The checks run after the lock is released, because they may call any method of the server.
        let checks = self.checks.lock().clone();
        let failing = checks.into_iter().filter_map(|(name, check)| Some((name, check().err()?)));
        let reasons: Vec<_> = failing.collect();
        if reasons.is_empty() { Ok(()) } else { Err(NotReady { reasons }) }
    }
}

/// Starts each hook as a task, so that a hook that panics or hangs does not affect the others.
pub(super) fn start(hooks: Vec<Hook>, runtime: &Handle) -> JoinSet<()> {
    let mut running = JoinSet::new();
    for hook in hooks {
        running.spawn_on(async move { hook().await }, runtime);
    }
    running
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, thread, time::Duration};

    use super::*;

    #[test]
    fn readiness_check_can_add_another_check() {
        let (done, ended) = mpsc::channel();
        // This runs on a separate thread, so that a deadlock fails the test.
        thread::spawn(move || {
            let hooks = Arc::new(Hooks::default());
            let within = Arc::clone(&hooks);
            hooks.add_readiness_check("first".into(), move || {
                within.add_readiness_check("second".into(), || Err("not yet".into()));
                Ok(())
            });
            assert_eq!(hooks.readiness(), Ok(()));
            let second = ("second".to_owned(), "not yet".to_owned());
            assert_eq!(hooks.readiness(), Err(NotReady { reasons: vec![second] }));
            done.send(()).expect("the test waits");
        });
        ended.recv_timeout(Duration::from_secs(60)).expect("deadlock");
    }
}
