//! Lets QUIC and TCP race for a connection. This module does no I/O itself.

use std::{future::Future, io, pin::pin, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::{RaceFailures, is_permanent};
use crate::RpcError;

/// Returns the first connection that is ready. TCP starts after [`HEAD_START`], or when QUIC has failed. If TCP
/// wins, QUIC gets a last attempt, because the earlier ones may have arrived while the server was restarting.
///
/// If both fail, returns the error of QUIC, because the TCP port may belong to another program. Errors are stored in
/// `failures` at once, because the race may be cancelled by a timeout.
pub(super) async fn race<T, Q: Future<Output = Result<T, RpcError>>>(
    quic: impl Fn() -> Q,
    tcp: impl Future<Output = Result<T, RpcError>>,
    failures: &Mutex<RaceFailures>,
) -> Result<T, RpcError> {
    let (mut attempt, mut tcp) = (Box::pin(quic()), Box::pin(tcp));
    let mut failed = match timeout(HEAD_START, &mut attempt).await {
        Ok(Err(error)) if !is_permanent(&error) => Some(error),
        Ok(ended) => return ended,
        Err(_) => None,
    };
    let tcp_started = Instant::now();
    let over_tcp = {
        // QUIC is repeated, because a firewall may drop TCP silently while the server restarts.
        let over_quic = pin!(async {
            loop {
                if failed.is_some() {
                    failures.lock().quic.clone_from(&failed);
                    sleep(HEAD_START).await;
                    attempt.set(quic());
                }
                match attempt.as_mut().await {
                    Err(error) if !is_permanent(&error) => failed = Some(error),
                    ended => return ended,
                }
            }
        });
        tokio::select! {
            biased;
            ended = over_quic => return ended,
            ended = &mut tcp => ended,
        }
    };
    let Err(error) = over_tcp else {
        attempt.set(quic());
        let last = timeout(tcp_started.elapsed().max(LAST_ATTEMPT_MIN), attempt).await;
        return last.ok().filter(Result::is_ok).unwrap_or(over_tcp);
    };
    if error.io_kind().is_none_or(|kind| kind == io::ErrorKind::PermissionDenied) {
        failures.lock().tcp = Some(error);
    }
    match failed {
        Some(error) => Err(error),
        None => attempt.await,
    }
}

/// The time for which QUIC tries alone. TCP needs two round trips more, so QUIC also wins on long paths.
const HEAD_START: Duration = Duration::from_millis(200);

/// The minimum time for the last attempt of QUIC. It gets as long as TCP has needed, if that is longer.
const LAST_ATTEMPT_MIN: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::pending};

    use super::*;
    use crate::{ErrorKind, Executed};

    /// The milliseconds that an attempt takes, and its result. `None` never ends.
    type Attempt = Option<(u64, Result<&'static str, ErrorKind>)>;

    async fn attempt(attempt: Attempt) -> Result<&'static str, RpcError> {
        let Some((ms, result)) = attempt else { return pending().await };
        sleep(Duration::from_millis(ms)).await;
        result.map_err(|kind| RpcError::new(kind, Executed::No, "failed"))
    }

    /// Returns the milliseconds that the race takes, and its result.
    async fn run(quic: &[Attempt], tcp: Attempt) -> (u128, Result<&'static str, ErrorKind>) {
        let (start, next) = (Instant::now(), Cell::new(0));
        let result = race(|| attempt(quic[next.replace(next.get() + 1)]), attempt(tcp), &Mutex::default()).await;
        (start.elapsed().as_millis(), result.map_err(|error| error.kind()))
    }

    const REFUSED: Attempt = Some((1, Err(ErrorKind::Connection)));
    const TCP: Attempt = Some((10, Ok("tcp")));

    #[tokio::test(start_paused = true)]
    async fn tcp_starts_after_the_head_start_or_a_failure() {
        assert_eq!(run(&[Some((205, Ok("quic")))], TCP).await, (205, Ok("quic")));
        assert_eq!(run(&[None, None], TCP).await, (260, Ok("tcp")));
        assert_eq!(run(&[REFUSED, REFUSED], TCP).await, (12, Ok("tcp")));
    }

    #[tokio::test(start_paused = true)]
    async fn quic_is_used_if_the_server_starts_during_the_race() {
        let quic = Some((20, Ok("quic")));
        assert_eq!(run(&[None, quic], TCP).await, (230, Ok("quic")));
        assert_eq!(run(&[REFUSED, quic], TCP).await, (31, Ok("quic")));
    }

    #[tokio::test(start_paused = true)]
    async fn another_program_on_the_tcp_port_changes_nothing() {
        let other = Some((1, Err(ErrorKind::Tls)));
        assert_eq!(run(&[Some((900, Ok("quic")))], other).await, (900, Ok("quic")));
        assert_eq!(run(&[REFUSED], other).await, (2, Err(ErrorKind::Connection)));
    }

    #[tokio::test(start_paused = true)]
    async fn rejected_certificate_ends_the_race() {
        assert_eq!(run(&[Some((5, Err(ErrorKind::Tls)))], TCP).await, (5, Err(ErrorKind::Tls)));
    }

    #[tokio::test(start_paused = true)]
    async fn quic_is_repeated_while_tcp_is_silent() {
        assert_eq!(run(&[REFUSED, REFUSED, Some((5, Ok("quic")))], None).await, (407, Ok("quic")));
    }

    #[tokio::test(start_paused = true)]
    async fn refusal_of_quic_is_kept_if_tcp_never_answers() {
        let failures = Mutex::default();
        assert!(timeout(10 * HEAD_START, race(|| attempt(REFUSED), attempt(None), &failures)).await.is_err());
        assert!(failures.into_inner().quic.is_some());
    }
}
