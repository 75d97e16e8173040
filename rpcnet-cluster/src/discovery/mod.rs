//! Sources of workers: gossip, static lists, DNS, and custom ones.

mod dns;
mod gossip;
mod later_node;
mod sink;
mod static_workers;

use std::{future::Future, time::Duration};

pub use dns::DnsWorkers;
pub use sink::WorkerSink;
pub(crate) use sink::{KnownWorkers, SourceStatus};
pub use static_workers::StaticWorkers;

/// A source of workers for a [`ClusterClient`](crate::ClusterClient).
///
/// Implemented by [`ClusterMembership`](crate::ClusterMembership), [`WorkerRegistry`](crate::WorkerRegistry),
/// [`StaticWorkers`], [`DnsWorkers`] and [`DialInWorkers`](crate::DialInWorkers). A custom source, such as for a
/// platform's API or a watched file, is a loop that reports what it finds:
///
/// ```
/// use rpcnet_cluster::{WorkerInfo, WorkerSink, WorkerSource};
///
/// struct WatchedWorkers(tokio::sync::watch::Receiver<Vec<std::net::SocketAddr>>);
///
/// impl WorkerSource for WatchedWorkers {
///     async fn run(mut self, workers: WorkerSink) {
///         loop {
///             let addrs = self.0.borrow_and_update().clone();
///             workers.set(addrs.into_iter().map(WorkerInfo::at));
///             if self.0.changed().await.is_err() {
///                 return;
///             }
///         }
///     }
/// }
/// ```
pub trait WorkerSource: Send + 'static {
    /// Reports the workers at the start, and again whenever they change. The future is dropped together with the
    /// client. If it completes earlier, the client keeps using the last reported workers.
    ///
    /// Calls wait for the first report, so it should come soon, even if there are no workers.
    fn run(self, workers: WorkerSink) -> impl Future<Output = ()> + Send;

    /// Returns the strategy that the user has chosen for this source. It applies unless the client sets its own.
    #[doc(hidden)]
    fn chosen_strategy(&self) -> Option<crate::LoadBalancingStrategy> {
        None
    }

    /// Returns the registrations, if the workers dial in.
    #[doc(hidden)]
    fn registry(&self) -> Option<DialedInWorkers> {
        None
    }
}

/// The registrations of [`DialInWorkers`](crate::DialInWorkers). Other crates cannot name this type.
#[doc(hidden)]
#[derive(Debug)]
pub struct DialedInWorkers(pub(crate) crate::dial_in::Registry);

/// A source of any type, which has not started.
pub(crate) type AnySource = Box<dyn FnOnce(WorkerSink) -> futures::future::BoxFuture<'static, ()> + Send>;

pub(crate) fn erase(source: impl WorkerSource) -> AnySource {
    Box::new(|sink| Box::pin(source.run(sink)))
}

/// Returns the pause after an update that has visited all `workers`. Changes within it are applied together, so a large
/// fleet does not take quadratic time to join. Small ones have no pause.
pub(crate) fn pause_after_update(workers: usize) -> Duration {
    const WORKERS_PER_MILLISECOND: usize = 100;
    Duration::from_millis((workers / WORKERS_PER_MILLISECOND) as u64)
}
