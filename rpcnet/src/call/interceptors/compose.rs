//! Combines interceptors: without boxing them, or without their types for a client's channel.

use std::{future::Future, sync::Arc};

use futures::future::BoxFuture;

use super::{Call, Interception, Interceptor, Next, Success, interception::HandOver};
use crate::{RpcError, sys::Instant};

/// An interceptor that does nothing.
impl Interceptor for () {
    const __IS_NONE: bool = true;

    fn intercept(&self, call: &mut Call, next: impl Next) -> impl Future<Output = Result<Success, RpcError>> + Send {
        next.run(call)
    }
}

/// Runs the first interceptor around the second one.
impl<A: Interceptor, B: Interceptor> Interceptor for (A, B) {
    fn intercept(&self, call: &mut Call, next: impl Next) -> impl Future<Output = Result<Success, RpcError>> + Send {
        self.0.intercept(call, Inner { interceptor: &self.1, next })
    }
}

/// Runs a shared interceptor.
impl<I: Interceptor> Interceptor for Arc<I> {
    fn intercept(&self, call: &mut Call, next: impl Next) -> impl Future<Output = Result<Success, RpcError>> + Send {
        I::intercept(self, call, next)
    }
}

/// Runs the interceptor if there is one.
impl<I: Interceptor> Interceptor for Option<I> {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        match self {
            Some(interceptor) => interceptor.intercept(call, next).await,
            None => next.run(call).await,
        }
    }
}

/// Checks the call, and continues it if the closure returns `Ok`.
impl<F> Interceptor for F
where
    F: Fn(&mut Call) -> Result<(), RpcError> + Send + Sync + 'static,
{
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        self(call)?;
        next.run(call).await
    }
}

struct Inner<'a, I, N> {
    interceptor: &'a I,
    next: N,
}

impl<I: Interceptor, N: Next> Next for Inner<'_, I, N> {
    fn run(self, call: &mut Call) -> impl Future<Output = Result<Success, RpcError>> + Send {
        self.interceptor.intercept(call, self.next)
    }
}

/// Interceptors, starting with the outermost one.
#[derive(Clone, Default)]
pub(crate) struct InterceptorChain(Vec<Arc<dyn DynInterceptor>>);

impl InterceptorChain {
    /// Adds an interceptor that sees calls first.
    pub(crate) fn prepend(&mut self, interceptor: Arc<impl Interceptor>) {
        self.0.insert(0, interceptor);
    }

    /// Prepares the interceptors for the call that `describe` returns. Returns `None` if there are none.
    pub(crate) fn start(&self, deadline: Option<Instant>, describe: impl FnOnce() -> Call) -> Option<Interception> {
        if self.0.is_empty() {
            return None;
        }
        let interceptors = self.0.clone();
        let mut call = describe();
        Some(Interception::new(deadline, |end| async move {
            Rest { interceptors: &interceptors, end }.run(&mut call).await
        }))
    }
}

/// The form of [`Interceptor`] that can be a trait object.
trait DynInterceptor: Send + Sync {
    fn pass<'a>(&'a self, call: &'a mut Call, rest: Rest<'a>) -> BoxFuture<'a, Result<Success, RpcError>>;
}

impl<I: Interceptor> DynInterceptor for I {
    fn pass<'a>(&'a self, call: &'a mut Call, rest: Rest<'a>) -> BoxFuture<'a, Result<Success, RpcError>> {
        Box::pin(self.intercept(call, rest))
    }
}

/// The interceptors that a call has not passed yet.
struct Rest<'a> {
    interceptors: &'a [Arc<dyn DynInterceptor>],
    end: HandOver,
}

impl Next for Rest<'_> {
    async fn run(self, call: &mut Call) -> Result<Success, RpcError> {
        match self.interceptors.split_first() {
            Some((first, interceptors)) => first.pass(call, Rest { interceptors, end: self.end }).await,
            None => self.end.run(call).await,
        }
    }
}
