//! Tasks on a browser's event loop.

use std::{
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
};

pub(crate) use futures::future::AbortHandle;
use futures::{FutureExt, StreamExt, future::abortable, stream::FuturesUnordered};
use tokio::sync::oneshot::{self, error::RecvError};

/// The event loop.
#[derive(Clone, Debug)]
pub(crate) struct Runtime;

impl Runtime {
    pub(crate) fn current() -> Self {
        Self
    }

    pub(crate) fn try_current() -> Result<Self, Infallible> {
        Ok(Self)
    }
}

pub(crate) fn spawn_on(_: &Runtime, task: impl Future<Output = ()> + Send + 'static) {
    spawn(task);
}

pub(crate) fn spawn<F: Future<Output: Send> + Send + 'static>(task: F) -> JoinHandle<F::Output> {
    let (sender, output) = oneshot::channel();
    // Sending fails if the handle was dropped.
    let abort = start(Box::pin(task.map(|output| drop(sender.send(output)))));
    JoinHandle { output, abort }
}

fn start(task: Pin<Box<dyn Future<Output = ()>>>) -> AbortHandle {
    let (task, abort) = abortable(task);
    wasm_bindgen_futures::spawn_local(task.map(drop));
    abort
}

/// The handle of a task, which continues if this is dropped. It returns an error if the task was aborted.
#[derive(Debug)]
pub(crate) struct JoinHandle<T> {
    output: oneshot::Receiver<T>,
    abort: AbortHandle,
}

impl<T> JoinHandle<T> {
    pub(crate) fn abort(&self) {
        self.abort.abort();
    }

    pub(crate) fn abort_handle(&self) -> AbortHandle {
        self.abort.clone()
    }
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, RecvError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.output.poll_unpin(cx)
    }
}

/// Tasks that are aborted when the set is dropped.
#[derive(Default)]
pub(crate) struct JoinSet<T>(FuturesUnordered<JoinHandle<T>>);

impl<T: Send + 'static> JoinSet<T> {
    pub(crate) fn new() -> Self {
        Self(FuturesUnordered::new())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn spawn(&mut self, task: impl Future<Output = T> + Send + 'static) {
        self.0.push(spawn(task));
    }

    pub(crate) fn spawn_on(&mut self, task: impl Future<Output = T> + Send + 'static, _: &Runtime) {
        self.spawn(task);
    }

    pub(crate) async fn join_next(&mut self) -> Option<Result<T, RecvError>> {
        self.0.next().await
    }

    pub(crate) fn try_join_next(&mut self) -> Option<Result<T, RecvError>> {
        self.join_next().now_or_never().flatten()
    }
}

impl<T> Drop for JoinSet<T> {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}
