//! Detects a dead network path while calls are in flight.
//!
//! QUIC closes a connection after the idle timeout, which is too long for callers. Its probes for unacknowledged
//! packets notice a dead path earlier. QUIC sends no probes if all requests were acknowledged and only responses are
//! missing, so this module sends pings while calls are in flight.
//!
//! QUIC also sends no probes while there is new data to send, because each packet restarts the probe timer (RFC 9002,
//! section 6.2.1). Therefore a path also counts as dead after several pings without any received packet. The silence is
//! measured in pings instead of time, because the clock continues while this process is paused.
//!
//! A paused server is as silent as a dead path. So by default, the connection only stops accepting calls at first, and
//! the calls in flight wait ([`Silence`]).

use std::{
    future::pending,
    mem,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::Semaphore, time::sleep};

use crate::{
    ErrorKind, Executed, RpcError,
    carrier::{Path, path::PING_INTERVAL},
    session::calling::permits::CallPermits,
};

/// The state of a connection whose calls wait for a silent server.
#[derive(Debug)]
pub(super) struct Silence {
    /// The number of packets that had been received when the server was last found to be silent.
    heard: Mutex<Option<u32>>,
    /// Whether another connection can take the idempotent calls.
    has_substitute: AtomicBool,
    /// A semaphore without permits, which is closed when the idempotent calls should stop waiting.
    abandoned: Semaphore,
}

impl Silence {
    pub(super) fn new() -> Self {
        Self { heard: Mutex::new(None), has_substitute: AtomicBool::new(false), abandoned: Semaphore::new(0) }
    }

    /// Like [`watch_liveness`], but closes only the permits when the server becomes silent. Returns if the silence
    /// lasts for [`PAUSE_MAX`]. Calls `abandon` with the error for the idempotent calls, while they can move.
    pub(super) async fn watch(
        &self,
        permits: &CallPermits,
        path: &Path,
        interval: Option<Duration>,
        ping: impl Fn(),
        abandon: impl Fn(&RpcError),
    ) -> RpcError {
        loop {
            let error = watch_liveness(permits, path, interval, &ping).await;
            *self.heard.lock() = Some(path.heard());
            permits.close_with(error.clone());
            let mut waited = Duration::ZERO;
            while self.lasts(path) {
                if waited >= PAUSE_MAX {
                    return error;
                }
                if self.has_substitute.load(Ordering::Relaxed) {
                    self.abandoned.close();
                    abandon(&error);
                }
                ping();
                sleep(GRACE).await;
                waited += GRACE;
            }
        }
    }

    /// Returns whether the server was found to be silent, and has sent no packet since then.
    pub(super) fn lasts(&self, path: &Path) -> bool {
        *self.heard.lock() == Some(path.heard())
    }

    pub(super) fn set_substitute(&self) {
        self.has_substitute.store(true, Ordering::Relaxed);
    }

    /// Waits until the idempotent calls should move, and returns their error.
    pub(super) async fn abandoned(&self) -> RpcError {
        let _ = self.abandoned.acquire().await;
        connection_lost()
    }
}

/// Runs until the path is dead, and returns the error for the calls in flight.
///
/// The path is dead if three consecutive probes were not acknowledged, and no packet was acknowledged in the grace
/// period after them. It is also dead if no packet has arrived during several pings (see [`silence_max`]). A server
/// that responds slowly still acknowledges packets.
pub(super) async fn watch_liveness(
    permits: &CallPermits,
    path: &Path,
    interval: Option<Duration>,
    ping: impl Fn(),
) -> RpcError {
    loop {
        permits.wait_in_use().await;
        let (mut heard, mut silence) = (path.heard(), Duration::ZERO);
        while permits.is_in_use() {
            let next_ping = async {
                match interval {
                    Some(interval) => sleep(interval).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                () = next_ping => {
                    let is_silent = mem::replace(&mut heard, path.heard()) == heard;
                    // Without the limit, a path with a long ping interval would count as dead after a single one.
                    silence = if is_silent { silence + interval.unwrap_or_default().min(PING_INTERVAL) } else { Duration::ZERO };
                    if silence >= silence_max(path) {
                        return connection_lost();
                    }
                    ping();
                }
                () = path.unanswered() => {
                    // The first packet after a long silence can take an additional round trip. The wait is also at
                    // least as long as the ping interval, so that a longer interval tolerates a server process that is
                    // paused for longer.
                    sleep(GRACE.max(2 * path.smoothed_rtt()).max(interval.unwrap_or_default())).await;
                    if path.is_unanswered() && permits.is_in_use() {
                        return connection_lost();
                    }
                }
            }
        }
    }
}

/// Returns the duration of silence after which the path counts as dead: three probe timeouts, each twice as long as the
/// previous one, plus [`GRACE`].
fn silence_max(path: &Path) -> Duration {
    7 * path.probe_timeout() + GRACE
}

fn connection_lost() -> RpcError {
    let message = "connection lost: the server acknowledged no packet despite several probes";
    RpcError::new(ErrorKind::Connection, Executed::Maybe, message)
}

/// How long calls in flight wait for a silent server by default. This outlasts a pause of 10 s, as the migration of a
/// virtual machine or a debugger can cause.
const PAUSE_MAX: Duration = Duration::from_secs(12);

/// The minimum time to wait for a packet after the third probe timeout. It is longer than most delays caused by
/// schedulers and route changes, so that these do not count as a dead path.
const GRACE: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use std::{cell::Cell, sync::Arc};

    use tokio::time::Instant;

    use super::*;

    const INTERVAL: Duration = Duration::from_millis(100);
    const RTT: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn detects_a_dead_path_while_a_call_is_in_flight() {
        let (permits, path) = (CallPermits::new(1), Path::default());
        let _call = permits.try_acquire();
        let start = Instant::now();
        path.record(3, RTT, RTT);
        let watching = watch_liveness(&permits, &path, Some(INTERVAL), || {});
        let error = tokio::time::timeout(Duration::from_secs(60), watching).await.expect("the path is dead");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        assert_eq!(start.elapsed().as_millis(), GRACE.as_millis());
    }

    #[tokio::test(start_paused = true)]
    async fn a_longer_ping_interval_tolerates_longer_silence() {
        let (permits, path) = (CallPermits::new(1), Path::default());
        let _call = permits.try_acquire();
        path.record(3, RTT, RTT);
        let watching = watch_liveness(&permits, &path, Some(Duration::from_secs(5)), || {});
        tokio::pin!(watching);
        assert!(tokio::time::timeout(Duration::from_secs(4), &mut watching).await.is_err());
        let error = tokio::time::timeout(Duration::from_secs(60), watching).await.expect("the path is dead");
        assert_eq!(error.kind(), ErrorKind::Connection);
    }

    #[tokio::test(start_paused = true)]
    async fn sends_pings_only_while_a_call_is_in_flight() {
        let (permits, path, pings) = (CallPermits::new(1), Path::default(), Cell::new(0));
        let watching = watch_liveness(&permits, &path, Some(INTERVAL), || {
            path.record_received();
            pings.set(pings.get() + 1);
        });
        tokio::pin!(watching);
        let minute = Duration::from_secs(60);
        assert!(tokio::time::timeout(minute, &mut watching).await.is_err());
        assert_eq!(pings.get(), 0, "no call is in flight");
        let call = permits.try_acquire();
        assert!(tokio::time::timeout(Duration::from_millis(1050), &mut watching).await.is_err());
        assert_eq!(pings.get(), 10);
        drop(call);
        assert!(tokio::time::timeout(minute, &mut watching).await.is_err());
        assert_eq!(pings.get(), 11, "one ping was already scheduled");
    }

    #[tokio::test(start_paused = true)]
    async fn sends_pings_for_streaming_calls() {
        let (permits, path, pings) = (Arc::new(CallPermits::new(1)), Path::default(), Cell::new(0));
        let _stream = permits.begin_stream();
        let watching = watch_liveness(&permits, &path, Some(INTERVAL), || {
            path.record_received();
            pings.set(pings.get() + 1);
        });
        tokio::pin!(watching);
        assert!(tokio::time::timeout(Duration::from_millis(1050), &mut watching).await.is_err());
        assert_eq!(pings.get(), 10);
        path.record(3, RTT, RTT);
        let start = Instant::now();
        let error = tokio::time::timeout(Duration::from_secs(60), &mut watching).await.expect("the path is dead");
        assert_eq!((error.kind(), start.elapsed()), (ErrorKind::Connection, GRACE));
    }

    #[tokio::test(start_paused = true)]
    async fn detects_a_silent_path_without_probe_timeouts() {
        let (permits, path) = (CallPermits::new(1), Path::default());
        path.record(0, RTT, RTT);
        let _call = permits.try_acquire();
        let start = Instant::now();
        let watching = watch_liveness(&permits, &path, Some(INTERVAL), || {});
        let error = tokio::time::timeout(Duration::from_secs(60), watching).await.expect("the path is dead");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        // The expected time is 7 * 26.5 ms + 200 ms, rounded up to the next ping.
        assert_eq!(start.elapsed().as_millis(), 400);
    }

    #[cfg(feature = "tcp")]
    #[tokio::test(start_paused = true)]
    async fn leaves_a_byte_stream_time_for_retransmissions() {
        let (permits, path) = (CallPermits::new(1), Path::of_byte_stream());
        path.record_round_trip(RTT);
        let (_call, start) = (permits.try_acquire(), Instant::now());
        let watching = watch_liveness(&permits, &path, Some(INTERVAL), || {});
        tokio::time::timeout(Duration::from_secs(60), watching).await.expect("the path is dead");
        assert_eq!(start.elapsed().as_millis(), 1600);
    }

    #[tokio::test(start_paused = true)]
    async fn sends_a_ping_before_a_path_counts_as_dead() {
        let (permits, path) = (CallPermits::new(1), Path::default());
        let _call = permits.try_acquire();
        let watching = watch_liveness(&permits, &path, Some(Duration::from_secs(10)), || path.record_received());
        assert!(tokio::time::timeout(Duration::from_secs(60), watching).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn ignores_a_dead_path_without_calls_in_flight() {
        let (permits, path) = (CallPermits::new(1), Path::default());
        path.record(3, RTT, RTT);
        let watching = watch_liveness(&permits, &path, Some(INTERVAL), || path.record_received());
        tokio::pin!(watching);
        assert!(tokio::time::timeout(Duration::from_secs(60), &mut watching).await.is_err());
        let _call = permits.try_acquire();
        assert!(tokio::time::timeout(GRACE / 2, &mut watching).await.is_err(), "the grace period has not passed");
        path.record(0, RTT, RTT);
        assert!(tokio::time::timeout(Duration::from_secs(60), &mut watching).await.is_err(), "the path works again");
    }

    #[tokio::test(start_paused = true)]
    async fn calls_in_flight_outlast_a_pause_of_ten_seconds_by_default() {
        let (permits, path, silence, is_paused) =
            (CallPermits::new(1), Path::default(), Silence::new(), Cell::new(true));
        let _call = permits.try_acquire();
        let watching = silence.watch(
            &permits,
            &path,
            Some(INTERVAL),
            || {
                if !is_paused.get() {
                    path.record_received();
                }
            },
            |_| unreachable!("there is no other connection"),
        );
        tokio::pin!(watching);
        assert!(tokio::time::timeout(Duration::from_secs(10), &mut watching).await.is_err());
        assert!(permits.is_closed() && silence.lasts(&path));
        assert_eq!(permits.close_reason().kind(), ErrorKind::Connection);
        is_paused.set(false);
        assert!(tokio::time::timeout(Duration::from_secs(60), &mut watching).await.is_err());
        assert!(!silence.lasts(&path));
        is_paused.set(true);
        let error = tokio::time::timeout(Duration::from_secs(13), watching).await.expect("the path is dead");
        assert_eq!(error.executed(), Executed::Maybe);
    }

    #[tokio::test(start_paused = true)]
    async fn idempotent_calls_move_from_a_replaced_connection_that_becomes_silent_later() {
        let (permits, path, silence, has_moved) =
            (CallPermits::new(1), Path::default(), Silence::new(), Cell::new(false));
        let (_call, start) = (permits.try_acquire(), Instant::now());
        permits.close();
        silence.set_substitute();
        tokio::select! {
            _ = silence.watch(&permits, &path, Some(INTERVAL), || {}, |_| has_moved.set(true)) => panic!("it waits"),
            error = silence.abandoned() => assert_eq!(error.kind(), ErrorKind::Connection),
        }
        assert!(has_moved.get() && start.elapsed() < Duration::from_secs(1));
    }
}
