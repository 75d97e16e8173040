//! Calls a service's handlers without an allocation for each call.
//!
//! A lane calls its dispatchers through trait objects, so that it does not depend on the types of
//! services. A dispatcher creates the handler's future in a reusable slot and polls it once. If the future is still
//! pending, it moves to a separate task together with the slot.

use std::{
    future::Future,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::Arc,
    task::{self, Poll, Waker},
};

use bytes::Bytes;
use futures::Stream;

use crate::{
    ErrorKind, Method, RpcError, Service, Streaming,
    call::{EncodedCall, Reply, SendItems, intercept, late_failure, panic_text},
    interceptors::Interceptor,
    wire::{Encoding, SentLists, Status, copy_if_small},
};

/// The future of a handler, which can be moved to a task.
pub(crate) type HandlerFuture = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// The result of the first poll of a handler.
pub(crate) enum FirstPoll {
    Ready(Reply),
    Pending(HandlerFuture),
    /// Has the text of the panic.
    Panicked(String),
}

/// Calls the handlers of one service for one lane.
pub(crate) trait Dispatch: Send {
    /// Calls the handler and polls its future once. After a panic, the slot still holds that future.
    fn poll_handler(&mut self, call: EncodedCall, waker: &Waker) -> Poll<Reply>;

    /// Takes the slot, with the future of a handler that is pending or has panicked.
    fn take_slot(&mut self) -> HandlerFuture;

    /// Returns a future that calls the handler when it is first polled.
    fn into_future(self: Box<Self>, call: EncodedCall) -> HandlerFuture;
}

impl dyn Dispatch {
    /// Calls the handler and polls its future once. Unlike the trait's methods, this is compiled only once.
    #[inline]
    pub(crate) fn poll_once(&mut self, call: EncodedCall, waker: &Waker) -> FirstPoll {
        match catch_unwind(AssertUnwindSafe(|| self.poll_handler(call, waker))) {
            Ok(Poll::Ready(reply)) => FirstPoll::Ready(reply),
            Ok(Poll::Pending) => FirstPoll::Pending(self.take_slot()),
            Err(panic) => {
                let text = panic_text(&*panic);
                drop_panicked((self.take_slot(), panic));
                FirstPoll::Panicked(text)
            }
        }
    }
}

/// Creates a dispatcher for a typed service.
pub(crate) fn dispatcher<S: Service>(service: S) -> Box<dyn Dispatch> {
    boxed(move |call| service.clone().call(call))
}

/// Creates a dispatcher for a raw handler of `method`.
pub(crate) fn raw_dispatcher<I, H, F>(
    handler: Arc<H>,
    method: &'static Method,
    interceptor: Arc<I>,
) -> Box<dyn Dispatch>
where
    I: Interceptor,
    H: Fn(Bytes) -> F + Send + Sync + 'static,
    F: Future<Output = Result<Bytes, RpcError>> + Send + 'static,
{
    intercepted(method, interceptor, move |call| {
        // The handler may keep the message, which must not keep the whole packet buffer alive.
        let reply = call.into_message().map(|message| handler(copy_if_small(message)));
        async move {
            match reply {
                Ok(reply) => raw_reply(reply.await).with_response_metadata(),
                Err(refusal) => refusal,
            }
        }
    })
}

/// Creates a dispatcher for a raw streaming handler of `method`.
pub(crate) fn raw_streaming_dispatcher<I, H, F, St>(
    handler: Arc<H>,
    method: &'static Method,
    interceptor: Arc<I>,
) -> Box<dyn Dispatch>
where
    I: Interceptor,
    H: Fn(Streaming<Bytes>) -> F + Send + Sync + 'static,
    F: Future<Output = Result<St, RpcError>> + Send + 'static,
    St: Stream<Item = Result<Bytes, RpcError>> + Send + 'static,
{
    intercepted(method, interceptor, move |call| {
        let streams = call.into_streams();
        // The handler may keep messages, which must not keep whole packet buffers alive.
        let begun = streams.map(|streams| {
            let requests = Streaming::new(&streams, |message, _, _| Ok(copy_if_small(message.clone())));
            (handler(requests), streams)
        });
        async move {
            let (begun, streams) = match begun {
                Ok(begun) => begun,
                Err(refusal) => return refusal,
            };
            match begun.await {
                Ok(items) => {
                    SendItems::new(items, put_raw_item, Encoding::MessagePack, streams).await.with_response_metadata()
                }
                Err(error) => raw_reply(Err(error)).with_response_metadata(),
            }
        }
    })
}

fn put_raw_item(item: Result<Bytes, RpcError>, _: &mut SentLists, out: &mut Vec<u8>) -> Result<(), Reply> {
    out.extend_from_slice(&item.map_err(|error| raw_reply(Err(error)))?);
    Ok(())
}

fn raw_reply(result: Result<Bytes, RpcError>) -> Reply {
    match result {
        Ok(message) => Reply::status(Status::Ok, message),
        Err(error) if error.kind() == ErrorKind::Application => {
            Reply::status(Status::Application(error.class()), error.into_body())
        }
        Err(error) => late_failure(&error),
    }
}

/// Drops the state of a handler that panicked, and ignores panics of its destructors.
#[cold]
fn drop_panicked<T>(left: T) {
    let _ = catch_unwind(AssertUnwindSafe(|| drop(left)));
}

/// Creates a dispatcher for `serve`, whose calls pass through the interceptor first.
fn intercepted<I, C, F>(method: &'static Method, interceptor: Arc<I>, serve: C) -> Box<dyn Dispatch>
where
    I: Interceptor,
    C: Fn(EncodedCall) -> F + Send + Sync + 'static,
    F: Future<Output = Reply> + Send + 'static,
{
    if I::__IS_NONE {
        return boxed(serve);
    }
    let serve = Arc::new(serve);
    boxed(move |call| {
        let serve = Arc::clone(&serve);
        // `serve` is called inside the future, because a raw handler may run code as soon as it is called.
        intercept(Arc::clone(&interceptor), Some(method), call, |call| async move { serve(call).await })
    })
}

/// Creates a dispatcher. This function is generic, because the `Future` types of trait methods cannot be named.
fn boxed<C, F>(start: C) -> Box<dyn Dispatch>
where
    C: Fn(EncodedCall) -> F + Send + 'static,
    F: Future<Output = Reply> + Send + 'static,
{
    Box::new(Dispatcher { start, slot: None })
}

struct Dispatcher<C, F> {
    start: C,
    /// A call that completes at its first poll leaves its slot empty, and the next call reuses it.
    slot: Option<Pin<Box<Slot<F>>>>,
}

impl<C, F> Dispatch for Dispatcher<C, F>
where
    C: Fn(EncodedCall) -> F + Send + 'static,
    F: Future<Output = Reply> + Send + 'static,
{
    fn poll_handler(&mut self, call: EncodedCall, waker: &Waker) -> Poll<Reply> {
        let mut slot = self.slot.get_or_insert_with(Slot::empty).as_mut();
        slot.set(Slot { future: Some((self.start)(call)) });
        let polled = slot.as_mut().poll(&mut task::Context::from_waker(waker));
        if polled.is_ready() {
            slot.set(Slot { future: None });
        }
        polled
    }

    fn take_slot(&mut self) -> HandlerFuture {
        self.slot.take().unwrap_or_else(Slot::empty)
    }

    fn into_future(self: Box<Self>, call: EncodedCall) -> HandlerFuture {
        let start = self.start;
        Box::pin(async move { start(call).await })
    }
}

pin_project_lite::pin_project! {
    struct Slot<F> {
        #[pin]
        future: Option<F>,
    }
}

impl<F> Slot<F> {
    fn empty() -> Pin<Box<Self>> {
        Box::pin(Self { future: None })
    }
}

impl<F: Future> Future for Slot<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<F::Output> {
        match self.project().future.as_pin_mut() {
            Some(future) => future.poll(cx),
            None => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call() -> EncodedCall {
        EncodedCall::new(1, Bytes::from_static(b"message"), Encoding::MessagePack)
    }

    fn dispatcher<F>(handler: impl Fn(Bytes) -> F + Send + Sync + 'static) -> Box<dyn Dispatch>
    where
        F: Future<Output = Result<Bytes, RpcError>> + Send + 'static,
    {
        const METHOD: &Method = &Method::new("test", &[]);
        raw_dispatcher(Arc::new(handler), METHOD, Arc::new(()))
    }

    fn echo() -> Box<dyn Dispatch> {
        dispatcher(|message| async move { Ok(message) })
    }

    #[test]
    fn ready_handler_completes_at_first_poll() {
        let FirstPoll::Ready(reply) = echo().poll_once(call(), Waker::noop()) else { panic!("not ready at once") };
        assert_eq!(reply.status, Status::Ok);
        assert_eq!(reply.message.as_slice(), b"message");
    }

    #[tokio::test]
    async fn pending_handler_can_be_moved_to_a_task() {
        let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
        let receiver = parking_lot::Mutex::new(Some(receiver));
        let mut waiting = dispatcher(move |message| {
            let receiver = receiver.lock().take().expect("called once");
            async move {
                receiver.await.map_err(|_| RpcError::application("gone"))?;
                Ok(message)
            }
        });
        let FirstPoll::Pending(future) = waiting.poll_once(call(), Waker::noop()) else { panic!("not pending") };
        sender.send(()).expect("the handler waits");
        let reply = future.await;
        assert_eq!(reply.status, Status::Ok);
        assert_eq!(reply.message.as_slice(), b"message");
    }

    #[test]
    fn second_panic_in_drop_is_caught() {
        struct PanicsInPollAndDrop;
        impl Future for PanicsInPollAndDrop {
            type Output = Reply;
            fn poll(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<Reply> {
                panic!("first panic");
            }
        }
        impl Drop for PanicsInPollAndDrop {
            fn drop(&mut self) {
                panic!("second panic");
            }
        }
        let mut service = boxed(|_| PanicsInPollAndDrop);
        for _ in 0..2 {
            assert!(matches!(service.poll_once(call(), Waker::noop()), FirstPoll::Panicked(_)));
        }
    }

    #[test]
    fn panic_affects_only_its_own_call() {
        let calls = std::sync::atomic::AtomicU32::new(0);
        let mut service = dispatcher(move |message| {
            let first = calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == 0;
            async move {
                assert!(!first, "the first call panics");
                Ok(message)
            }
        });
        assert!(matches!(service.poll_once(call(), Waker::noop()), FirstPoll::Panicked(_)));
        assert!(
            matches!(service.poll_once(call(), Waker::noop()), FirstPoll::Ready(reply) if reply.status == Status::Ok)
        );
    }
}
