//! Connects to a server by making overlapping attempts.

use std::{pin::pin, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, sleep, timeout};

use super::connect;
use crate::{
    ClientConfig, RpcError, Target,
    backoff::ATTEMPT_INTERVAL,
    client::{Established, History},
    session::calling::LoadReports,
};

/// How many attempts run beside one that gets no answer. Each needs a socket.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempts {
    /// None, for an address that may belong to a stranger.
    One,
    /// One at a time, for a client of many servers, or one of a director's many workers.
    Few,
    /// Three at a time, for a client of one server.
    Many,
}

/// Makes attempts until one of them succeeds or fails, or the connect timeout has passed.
///
/// QUIC retransmits the first packet of a handshake after 1, 3 and 7 s (RFC 9002, section 6.2), so a single attempt may
/// not notice for 4 s that the server is available again. If there has been a connection, the second attempt usually
/// starts after only 50 ms, because the first packet may reach the old server process, which stops without reading it.
pub(in crate::client) async fn connect_hedged(
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
    history: History,
    attempts: Attempts,
) -> Result<Established, RpcError> {
    let attempt = || connect(target, config, load_reports, history.preferred());
    let two_handshakes = 2 * history.handshake.unwrap_or_default();
    let (interval, overlapping) = match attempts {
        Attempts::One => return attempt().await,
        Attempts::Few => (RARE_ATTEMPT_INTERVAL.max(two_handshakes), 1),
        Attempts::Many => (ATTEMPT_INTERVAL.max(two_handshakes), 3),
    };
    // The first attempt may take the whole connect timeout. The time limit of later attempts is too short for a slow
    // network, an overloaded server, or a host name whose first addresses do not respond.
    let mut first = pin!(attempt());
    let mut later = FuturesUnordered::new();
    let mut next =
        pin!(sleep(if history.has_connected() { SECOND_ATTEMPT_DELAY.max(two_handshakes) } else { interval }));
    loop {
        tokio::select! {
            biased;
            ended = &mut first => return ended,
            Some(ended) = later.next() => {
                // An attempt that has timed out is ignored.
                if let Ok(ended) = ended {
                    return ended;
                }
            }
            () = &mut next => {
                later.push(timeout(overlapping * interval, attempt()));
                next.as_mut().reset(Instant::now() + interval);
            }
        }
    }
}

/// The interval of [`Attempts::Few`], which is long enough for a handshake that loses a packet.
const RARE_ATTEMPT_INTERVAL: Duration = Duration::from_secs(2);

/// The delay before the second attempt: several times the duration of a handshake in a local network.
const SECOND_ATTEMPT_DELAY: Duration = Duration::from_millis(50);
