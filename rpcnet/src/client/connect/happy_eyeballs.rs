//! Connects to the first of several addresses that responds (RFC 8305). This module does no I/O itself.

use std::{future::Future, net::SocketAddr, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::sleep;

/// Tries the addresses in order. Starts the next attempt after a short delay instead of waiting for an error, because a
/// host that is down does not respond over UDP. Returns `None` if all attempts have failed, and adds their errors to
/// `failures`.
///
/// # Cancel safety
///
/// If the future is dropped, `failures` contains the errors that have occurred so far.
pub(super) async fn connect_to_first<T, E, F: Future<Output = Result<T, E>>>(
    addrs: &[SocketAddr],
    attempt: impl Fn(SocketAddr) -> F,
    failures: &mut Vec<(SocketAddr, E)>,
) -> Option<T> {
    let attempt = |addr| {
        let attempt = attempt(addr);
        async move { attempt.await.map_err(|error| (addr, error)) }
    };
    let mut attempts = FuturesUnordered::new();
    let mut untried = addrs;
    loop {
        if let Some((addr, rest)) = untried.split_first() {
            attempts.push(attempt(*addr));
            untried = rest;
        }
        tokio::select! {
            Some(attempt) = attempts.next() => match attempt {
                Ok(first) => return Some(first),
                Err(failure) => failures.push(failure),
            },
            () = sleep(ATTEMPT_DELAY), if !untried.is_empty() => {}
            else => return None,
        }
    }
}

/// The delay between the starts of two attempts (RFC 8305, section 8: the "Connection Attempt Delay").
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::{Instant, timeout};

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn addrs(ports: impl IntoIterator<Item = u16>) -> Vec<SocketAddr> {
        ports.into_iter().map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect()
    }

    /// Simulates an attempt to connect: port 1 does not respond, port 2 refuses immediately, and port `n` responds
    /// after `n` ms.
    async fn attempt(addr: SocketAddr) -> Result<u16, &'static str> {
        match addr.port() {
            1 => pending().await,
            2 => Err("refused"),
            port => {
                sleep(u32::from(port) * MS).await;
                Ok(port)
            }
        }
    }

    async fn connect(ports: &[u16]) -> (Option<u16>, Duration, usize) {
        let start = Instant::now();
        let mut failures = Vec::new();
        let first = connect_to_first(&addrs(ports.iter().copied()), attempt, &mut failures).await;
        (first, start.elapsed(), failures.len())
    }

    #[tokio::test(start_paused = true)]
    async fn returns_the_first_connection() {
        assert_eq!(connect(&[20, 10]).await, (Some(20), 20 * MS, 0));
        assert_eq!(connect(&[600, 20]).await, (Some(20), ATTEMPT_DELAY + 20 * MS, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn tries_the_next_address_after_a_delay_or_a_refusal() {
        assert_eq!(connect(&[1, 1, 20]).await, (Some(20), 2 * ATTEMPT_DELAY + 20 * MS, 0));
        assert_eq!(connect(&[2, 2, 20]).await, (Some(20), 20 * MS, 2));
    }

    #[tokio::test(start_paused = true)]
    async fn returns_the_errors_of_all_addresses() {
        let mut failures = Vec::new();
        assert_eq!(connect_to_first(&addrs([2, 2]), attempt, &mut failures).await, None);
        assert_eq!(failures, addrs([2, 2]).into_iter().map(|addr| (addr, "refused")).collect::<Vec<_>>());
        failures.clear();
        let half = addrs([2, 1]);
        let racing = connect_to_first(&half, attempt, &mut failures);
        assert!(timeout(Duration::from_secs(60), racing).await.is_err());
        assert_eq!(failures.len(), 1, "the error is kept although the future was dropped");
        assert_eq!(connect(&[]).await, (None, Duration::ZERO, 0));
    }
}
