//! Divides the time of an IO thread among peers with byte streams.
//!
//! Each connection is a task. A peer with a thousand busy connections would otherwise have a thousand places in the
//! thread's queue, and the calls of other peers would wait behind them.

use std::{future::Future, pin::pin, sync::Arc, task::Poll};

use futures::{pending, poll};
use tokio::sync::Semaphore;

use super::{CountedConnection, Resource};

impl CountedConnection {
    /// Runs a future of this connection. Of all such futures of its peer, one is polled in each round of the runtime.
    pub(crate) async fn in_turns<T>(&self, future: impl Future<Output = T>) -> T {
        let (account, mut future) = (&self.1, pin!(future));
        let turns = account.turns.get_or(|| Semaphore::new(1));
        loop {
            if account.used.get(Resource::Connections) + account.used.get(Resource::Handshakes) > 1 {
                let turn = Arc::clone(&turns).acquire_owned().await;
                // This task runs after all that are ready now.
                tokio::spawn(async move { drop(turn) });
            }
            if let Poll::Ready(output) = poll!(&mut future) {
                return output;
            }
            pending!();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use parking_lot::Mutex;
    use tokio::task::JoinSet;

    use super::*;
    use crate::limits::{Accounts, ServerLimits};

    #[tokio::test]
    async fn peer_with_many_connections_does_not_delay_another_one() {
        let (accounts, order) = (Arc::new(Accounts::new(ServerLimits::default(), 1)), Arc::new(Mutex::new(Vec::new())));
        let mut tasks = JoinSet::new();
        for host in [1; 100].into_iter().chain([2]) {
            let (counted, order) =
                (accounts.count_connection(SocketAddr::from(([10, 0, 0, host], 1)).into()), Arc::clone(&order));
            tasks.spawn(async move { counted.in_turns(async { order.lock().push(host) }).await });
        }
        tasks.join_all().await;
        assert_eq!(order.lock()[..3], [1, 2, 1]);
    }
}
