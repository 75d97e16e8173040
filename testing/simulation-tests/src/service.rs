//! A service whose handlers record their execution.

use std::{panic, sync::Arc, time::Duration};

use bytes::Bytes;
use rpcnet::{Streaming, prelude::*, stream};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::ledger::{Execution, Ledger};

/// Instructions for a handler.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Work {
    pub call: u64,
    pub pause_ms: u64,
    pub filler: Bytes,
    pub response_bytes: usize,
    pub end: End,
}

/// How a handler ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum End {
    Value,
    Error,
    Panic,
}

/// The error of a handler, if it was instructed to fail.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WorkError {
    pub call: u64,
}

/// An item of a stream.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Item {
    pub number: u32,
    pub filler: Bytes,
}

/// Unary and streaming methods.
#[rpcnet::service]
pub(crate) trait Worker {
    async fn unary(&self, work: Work) -> Result<Bytes, WorkError>;
    #[rpc(idempotent)]
    async fn idempotent(&self, work: Work) -> Result<Bytes, WorkError>;
    #[rpc(no_cancel)]
    async fn no_cancel(&self, work: Work) -> Result<Bytes, WorkError>;
    async fn count(&self, work: Work, items: u32) -> Result<impl Stream<Item = Result<Item, WorkError>>, WorkError>;
    /// Reads up to `reads` items, and returns their number.
    async fn upload(&self, work: Work, reads: u32, items: Streaming<Item>) -> Result<u32, WorkError>;
    async fn echo(
        &self,
        work: Work,
        items: Streaming<Item>,
    ) -> Result<impl Stream<Item = Result<Item, WorkError>>, WorkError>;
}

/// The implementation of the service.
#[derive(Debug)]
pub(crate) struct MyWorker(pub Arc<Ledger>);

/// Returns the payload of a call's messages, which both sides can verify.
pub(crate) fn filler(call: u64, bytes: usize) -> Bytes {
    vec![call as u8; bytes].into()
}

impl MyWorker {
    /// The handler of every unary method.
    async fn work(&self, work: Work) -> Result<Bytes, WorkError> {
        let execution = self.begin(&work);
        pause(work.pause_ms).await;
        work.finish(&execution)?;
        Ok(filler(work.call, work.response_bytes))
    }

    fn begin(&self, work: &Work) -> Execution {
        let execution = self.0.begin(work.call);
        if work.filler.iter().any(|byte| *byte != work.call as u8) {
            self.0.violation(format!("call {}: the handler received an altered message", work.call));
        }
        execution
    }
}

impl Work {
    /// Ends the handler as instructed.
    fn finish(&self, execution: &Execution) -> Result<(), WorkError> {
        if self.end == End::Panic {
            // Bypasses the panic hook, which records unexpected panics.
            panic::resume_unwind(Box::new("instructed to panic"));
        }
        execution.complete();
        if self.end == End::Error { Err(WorkError { call: self.call }) } else { Ok(()) }
    }

    fn item(&self, number: u32) -> Item {
        Item { number, filler: filler(self.call, self.response_bytes) }
    }
}

impl Worker for MyWorker {
    async fn unary(&self, work: Work) -> Result<Bytes, WorkError> {
        self.work(work).await
    }

    async fn idempotent(&self, work: Work) -> Result<Bytes, WorkError> {
        self.work(work).await
    }

    async fn no_cancel(&self, work: Work) -> Result<Bytes, WorkError> {
        self.work(work).await
    }

    async fn count(&self, work: Work, items: u32) -> Result<impl Stream<Item = Result<Item, WorkError>>, WorkError> {
        let execution = self.begin(&work);
        Ok(stream::unfold(Some((0, work, execution)), move |state| async move {
            let (number, work, execution) = state?;
            if number == items {
                return work.finish(&execution).err().map(|error| (Err(error), None));
            }
            pause(work.pause_ms).await;
            execution.produced(number + 1);
            Some((Ok(work.item(number)), Some((number + 1, work, execution))))
        }))
    }

    async fn upload(&self, work: Work, reads: u32, mut items: Streaming<Item>) -> Result<u32, WorkError> {
        let execution = self.begin(&work);
        let mut count = 0;
        while count < reads {
            match items.next().await {
                Some(Ok(item)) => execution.received(item.number),
                Some(Err(_)) => return Err(WorkError { call: work.call }),
                None => {
                    execution.received_all();
                    break;
                }
            }
            count += 1;
            pause(work.pause_ms).await;
        }
        work.finish(&execution)?;
        Ok(count)
    }

    async fn echo(
        &self,
        work: Work,
        items: Streaming<Item>,
    ) -> Result<impl Stream<Item = Result<Item, WorkError>>, WorkError> {
        let execution = self.begin(&work);
        Ok(stream::unfold(Some((items, work, execution)), move |state| async move {
            let (mut items, work, execution) = state?;
            pause(work.pause_ms).await;
            match items.next().await {
                Some(Ok(item)) => {
                    execution.received(item.number);
                    execution.produced(item.number + 1);
                    Some((Ok(work.item(item.number)), Some((items, work, execution))))
                }
                Some(Err(_)) => Some((Err(WorkError { call: work.call }), None)),
                None => {
                    execution.received_all();
                    work.finish(&execution).err().map(|error| (Err(error), None))
                }
            }
        }))
    }
}

pub(crate) async fn pause(ms: u64) {
    if ms > 0 {
        sleep(Duration::from_millis(ms)).await;
    }
}
