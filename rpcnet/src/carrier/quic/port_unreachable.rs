//! Detects from ICMP errors that a peer's process has ended.
//!
//! After a process is killed or has crashed, its host answers packets with "port unreachable", long before a timeout
//! would detect the failure.

use std::{convert::Infallible, future::Future, io};

use tokio::time::timeout;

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

#[cfg(test)]
mod tests {
    use std::{
        cell::Cell,
        future::{pending, ready},
        time::Duration,
    };

    use futures::future::Either;
    use tokio::time::{Instant, Sleep, sleep, timeout};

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
