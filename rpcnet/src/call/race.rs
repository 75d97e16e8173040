//! Two attempts of one call that run at the same time.

use std::pin::pin;

use futures::future::{Either, select};

/// Waits for the attempt that ends first, and passes its outcome to `settle`. If that returns the outcome of the call,
/// the other attempt is cancelled. Otherwise, the other attempt decides.
#[doc(hidden)]
pub async fn race<T>(
    first: impl Future<Output = T>,
    second: impl Future<Output = T>,
    settle: impl FnOnce(T) -> Option<T>,
) -> T {
    let first = pin!(first);
    let second = pin!(second);
    let (outcome, other) = match select(first, second).await {
        Either::Left((outcome, second)) => (outcome, Either::Right(second)),
        Either::Right((outcome, first)) => (outcome, Either::Left(first)),
    };
    match settle(outcome) {
        Some(outcome) => outcome,
        None => other.await,
    }
}
