//! Named cases, and the checks that they make.

use std::fmt::Debug;

use futures::future::BoxFuture;

use crate::Outcome;

/// A test against a peer, which a `P` identifies.
#[derive(Clone)]
pub(crate) struct Case<P> {
    pub(crate) name: &'static str,
    pub(crate) run: fn(P) -> BoxFuture<'static, Outcome>,
}

/// Creates a slice of cases from async functions. Each case has the name of its function.
macro_rules! cases {
    ($($function:ident),* $(,)?) => {
        &[$($crate::case::Case { name: stringify!($function), run: |peer| Box::pin($function(peer)) }),*]
    };
}
pub(crate) use cases;

/// Fails unless both values are equal. The error shows only the start of long values.
pub(crate) fn equal<T: Debug + PartialEq<U>, U: Debug>(actual: T, expected: U) -> Outcome {
    if actual == expected {
        return Ok(());
    }
    Err(format!("expected {:.300}, got {:.300}", format!("{expected:?}"), format!("{actual:?}")).into())
}

/// Fails with `message` unless `condition` holds.
pub(crate) fn ensure(condition: bool, message: String) -> Outcome {
    if condition { Ok(()) } else { Err(message.into()) }
}
