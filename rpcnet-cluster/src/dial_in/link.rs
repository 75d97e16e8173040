//! Follows the workers of the other directors.

use std::{collections::BTreeMap, future::pending, mem, time::Duration};

use futures::{StreamExt, future::join_all};
use rpcnet::{__internal::timing::LogLimit, Client, ClientConfig, RpcError, Target};
use tokio::time::{Instant, sleep};

use super::{
    DirectorClient, Registry,
    addresses::Tasks,
    directory::{LINK_CONNECTIONS, Link},
};
use crate::{WorkerInfo, change_log::log_change, client::unit, discovery::KnownWorkers};

/// Keeps a link to each of the `known` directors. Calls `on_listed` after each list. Never returns.
pub(super) async fn follow_all(
    registry: &Registry,
    mut known: KnownWorkers,
    config: &ClientConfig,
    mut on_listed: impl FnMut(),
) {
    let mut tasks = Tasks::default();
    while known.changed().await.is_ok() {
        let targets: Vec<_> = known.borrow_and_update().iter().flatten().map(WorkerInfo::target).collect();
        tasks.set(&targets, |target| {
            let follower = Follower::new(registry, target.clone(), config.clone());
            async move {
                match follower {
                    Ok(follower) => follower.run().await,
                    Err(error) => log_failure(&target, &error),
                }
            }
        });
        on_listed();
    }
    pending().await
}

/// The task of one link. When it is dropped, the director's workers count as lost.
struct Follower {
    registry: Registry,
    number: u64,
    target: Target,
    config: ClientConfig,
    client: Client,
}

/// The end of a stream of updates.
enum Ended {
    /// The other director is this one.
    Myself,
    Failed(String),
}

impl Follower {
    fn new(registry: &Registry, target: Target, config: ClientConfig) -> Result<Self, RpcError> {
        let client = Client::connect_lazy(target.clone(), config.clone())?;
        let number = registry.directory().add(client.clone());
        Ok(Self { registry: registry.clone(), number, target, config, client })
    }

    fn change(&self, change: impl FnOnce(&mut Link)) {
        if let Some(link) = self.registry.directory().link(self.number) {
            change(link);
        }
        self.registry.notify();
    }

    async fn run(self) {
        let is_other = tokio::sync::SetOnce::new();
        let further = async {
            is_other.wait().await;
            join_all((1..LINK_CONNECTIONS).map(|index| self.keep_connected(index))).await;
            pending().await
        };
        tokio::select! {
            () = self.follow(|| _ = is_other.set(())) => {}
            () = further => {}
        }
    }

    /// Applies the director's updates, on each connection. Returns if the director is this one.
    async fn follow(&self, on_update: impl Fn()) {
        let mut backoff = self.config.backoff_within(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        while let Some(connection) = self.client.wait_for_connection(|error| self.on_failure(error)).await {
            self.change(|link| link.set_connection(0, &connection));
            let drained = connection.drained();
            // A draining connection closes when its last reference is dropped.
            drop(connection);
            let mut has_answered = false;
            let updates = self.apply_updates(|| {
                has_answered = true;
                on_update();
            });
            let ended = tokio::select! {
                ended = updates => ended,
                reason = drained => Ended::Failed(reason.to_string()),
            };
            let Ended::Failed(reason) = ended else { return };
            self.on_failure(&reason);
            if has_answered {
                backoff.reset();
            }
            sleep(backoff.next(Duration::ZERO, unit()).idle).await;
        }
    }

    async fn apply_updates(&self, mut on_update: impl FnMut()) -> Ended {
        let mut updates = match DirectorClient::new(self.client.clone()).watch().await {
            Ok(updates) => updates.enumerate(),
            Err(error) => return Ended::Failed(error.to_string()),
        };
        let mut changes = BTreeMap::new();
        while let Some((index, update)) = updates.next().await {
            let update = match update {
                Ok(update) if update.director == self.registry.id() => return Ended::Myself,
                Ok(update) => update,
                Err(error) => return Ended::Failed(error.to_string()),
            };
            if index == 0 {
                log_change!(INFO, "following the workers of another director", director = %self.target);
            }
            on_update();
            changes.extend(update.workers);
            if update.is_last {
                self.change(|link| link.apply(mem::take(&mut changes)));
            }
        }
        Ended::Failed("it is shutting down".to_owned())
    }

    /// Keeps one of the further connections open.
    async fn keep_connected(&self, index: usize) {
        let Ok(client) = Client::connect_lazy(self.target.clone(), self.config.clone()) else { return };
        while let Some(connection) = client.wait_for_connection(|_| {}).await {
            self.change(|link| link.set_connection(index, &connection));
            let drained = connection.drained();
            drop(connection);
            drained.await;
        }
    }

    fn on_failure(&self, error: &dyn std::fmt::Display) {
        log_failure(&self.target, error);
        self.change(|link| link.on_lost(Instant::now()));
        self.registry.look_for_directors();
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.change(|link| link.end(Instant::now()));
    }
}

fn log_failure(director: &Target, error: &dyn std::fmt::Display) {
    static LOG: LogLimit = LogLimit::new();
    if let Some(suppressed) = LOG.next_line("cannot follow the workers of another director") {
        tracing::warn!(%director, %error, suppressed, "cannot follow the workers of another director");
    }
}

/// The range of the pauses after a stream of updates has ended.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);
