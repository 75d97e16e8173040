//! Detects from ICMP errors that a peer's process has ended.
//!
//! After a process is killed or has crashed, its host answers packets with "port unreachable", long before a timeout
//! would detect the failure.

use std::{convert::Infallible, future::Future, io, time::Duration};

use futures::FutureExt;
use tokio::time::{sleep, timeout};

use crate::{ErrorKind, Executed, RpcError, carrier::Path};

/// Waits until the peer's port is reported unreachable and the peer does not answer a ping. The report alone is not
/// sufficient, because it can be forged (RFC 5927, section 5).
pub(super) async fn peer_gone<F>(path: &Path, ping: impl Fn(), refused: impl Fn() -> F) -> RpcError
where
    F: Future<Output = ()>,
{
    loop {
        refused().await;
        let heard = path.heard();
        ping();
        // While waiting for the response, this reads further reports, because the system can store only a few of them.
        let _ = timeout(PATIENCE * path.probe_timeout(), forever(&refused)).await;
        if path.heard() == heard {
            return port_unreachable_error("the server's process has ended, or has closed its socket");
        }
    }
}

/// Waits until a client's port is reported unreachable, and the client does not turn up at another address.
///
/// A client with calls in flight probes a silent server after the time for which their streams were quiet. `quiet`
/// returns that time as of the client's last packet, or `None` if a report says nothing about the client.
pub(super) async fn client_gone<F>(path: &Path, quiet: impl Fn() -> Option<Duration>, refused: impl Fn() -> F)
where
    F: Future<Output = ()>,
{
    loop {
        refused().await;
        let heard = path.heard();
        let Some(quiet) = quiet() else { continue };
        Box::pin(sleep(MOVING_TIME + 2 * quiet + PATIENCE * path.probe_timeout())).await;
        if path.heard() == heard {
            return;
        }
        // The reports of this time are outdated.
        refused().now_or_never();
    }
}

/// Returns the error for an ICMP "port unreachable". `advice` is appended to its message.
pub(super) fn port_unreachable_error(advice: &str) -> RpcError {
    let message = format!("port unreachable: {advice}");
    RpcError::new(ErrorKind::Connection, Executed::Maybe, message)
        .with_io_kind(io::ErrorKind::ConnectionRefused)
        .by_refusal()
}

async fn forever<F: Future<Output = ()>>(refused: impl Fn() -> F) -> Infallible {
    loop {
        refused().await;
    }
}

/// The number of probe timeouts to wait for the response to a ping. It normally arrives within one probe timeout.
const PATIENCE: u32 = 2;

/// The time that a client may need to reach the server from a new address.
const MOVING_TIME: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use std::{
        cell::Cell,
        future::{pending, ready},
    };

    use futures::future::Either;
    use tokio::time::{Instant, Sleep};

    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const RTT: Duration = Duration::from_millis(10);

    /// Simulates a host that reports "port unreachable" every millisecond.
    fn once_a_millisecond() -> Sleep {
        sleep(MS)
    }

    fn path() -> Path {
        let path = Path::default();
        path.record(0, RTT, RTT);
        path
    }

    #[tokio::test(start_paused = true)]
    async fn returns_an_error_if_a_ping_after_a_refusal_is_not_acknowledged() {
        let path = path();
        let pings = Cell::new(0);
        let start = Instant::now();
        let error = peer_gone(&path, || pings.set(pings.get() + 1), once_a_millisecond).await;
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        assert!(error.is_refusal());
        assert_eq!((start.elapsed(), pings.get()), (MS + 2 * Duration::from_millis(40), 1));
    }

    #[tokio::test(start_paused = true)]
    async fn client_is_gone_when_its_next_probe_is_overdue() {
        for (quiet, seconds) in [(0, 3), (5, 13)] {
            let start = Instant::now();
            client_gone(&path(), || Some(Duration::from_secs(quiet)), once_a_millisecond).await;
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn client_that_has_moved_is_not_gone() {
        let path = path();
        let probes = async {
            for _ in 0..10 {
                sleep(MOVING_TIME).await;
                path.record_received();
            }
        };
        tokio::select! {
            () = client_gone(&path, || Some(Duration::ZERO), once_a_millisecond) => panic!("the client is gone"),
            () = probes => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn ignores_refusals_while_the_server_acknowledges_pings() {
        let path = path();
        let watching = peer_gone(&path, || path.record_received(), once_a_millisecond);
        assert!(timeout(Duration::from_secs(60), watching).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn an_earlier_refusal_does_not_count_after_an_acknowledged_ping() {
        let path = path();
        let refusals = Cell::new(1);
        let answers = Cell::new(1);
        let ping = || {
            if answers.replace(0) == 1 {
                path.record_received();
            }
        };
        let refused = || if refusals.replace(0) == 1 { Either::Left(ready(())) } else { Either::Right(pending()) };
        assert!(timeout(Duration::from_secs(60), peer_gone(&path, ping, refused)).await.is_err());
    }
}
