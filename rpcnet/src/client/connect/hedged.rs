//! Reconnects to a server by making overlapping attempts.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, sleep, timeout};

use super::{connect, timed_out};
use crate::{
    ClientConfig, RpcError, Target,
    session::calling::{Connection, LoadReports},
};

/// Reconnects to a server after the connection was lost. Starts another attempt every half second, up to
/// `total_attempts`. As soon as one of them succeeds or fails, returns its result and stops the others.
///
/// QUIC retransmits the first packet of a handshake after 1, 3 and 7 s (RFC 9002, section 6.2), so a single attempt may
/// not notice for 4 s that the server is available again. The second attempt usually starts after only 50 ms, because
/// the first packet may reach the old server process, which stops without reading it.
///
/// `handshake` is the duration of the last handshake with this server. The duration of the new handshake is returned
/// with the connection.
pub(in crate::client) async fn connect_hedged(
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
    handshake: Duration,
    total_attempts: usize,
) -> Result<(Arc<Connection>, Duration), RpcError> {
    let interval = ATTEMPT_INTERVAL.max(2 * handshake);
    let attempt = || connect(target, config, load_reports);
    let mut attempts = FuturesUnordered::new();
    let connect_timeout = config.settings().connect_timeout;
    // The first attempt may take the whole connect timeout. The time limit of later attempts is too short for a slow
    // network, an overloaded server, or a host name whose first addresses do not respond.
    attempts.push(timeout(connect_timeout, attempt()));
    let mut next = pin!(sleep(SECOND_ATTEMPT_DELAY.max(2 * handshake)));
    let mut started = 1;
    let connected = timeout(connect_timeout, async {
        loop {
            tokio::select! {
                ended = attempts.next(), if !attempts.is_empty() => {
                    // An attempt that has timed out is ignored, because later attempts are already running.
                    if let Some(Ok(ended)) = ended {
                        return ended;
                    }
                }
                () = &mut next, if started < total_attempts => {
                    started += 1;
                    attempts.push(timeout(ATTEMPTS_MAX * interval, attempt()));
                    next.as_mut().reset(Instant::now() + interval);
                }
                else => return Err(timed_out(target, connect_timeout)),
            }
        }
    });
    connected.await.unwrap_or_else(|_| Err(timed_out(target, connect_timeout)))
}

/// The longest time between the starts of two attempts while calls are waiting.
pub(in crate::client) const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

/// The delay before the second attempt: several times the duration of a handshake in a local network.
const SECOND_ATTEMPT_DELAY: Duration = Duration::from_millis(50);

/// The maximum number of concurrent attempts, apart from the first one. Each attempt needs a socket.
const ATTEMPTS_MAX: u32 = 3;
