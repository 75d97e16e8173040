//! A service with every kind of method, and its handlers, which record their runs.

use std::time::Duration;

use rpcnet::{prelude::*, stream};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{event::Event, journal::record};

#[rpcnet::service]
pub(crate) trait Jobs {
    async fn put(&self, job: Job, data: String) -> Result<String, String>;
    #[rpc(idempotent)]
    async fn get(&self, job: Job, data: String) -> Result<String, String>;
    #[rpc(no_cancel)]
    async fn commit(&self, job: Job, data: String) -> Result<String, String>;
    #[rpc(resume = start)]
    async fn feed(&self, job: Job, start: u64) -> Result<impl Stream<Item = Result<String, String>>, String>;
    async fn upload(&self, job: Job, chunks: Streaming<String>) -> Result<String, String>;

    // The following methods have no slots.
    async fn poke(&self, job: Job, data: String) -> Result<String, String>;
    #[rpc(idempotent)]
    async fn peek(&self, job: Job, data: String) -> Result<String, String>;
    #[rpc(resume = start)]
    async fn watch(&self, job: Job, start: u64) -> Result<impl Stream<Item = Result<String, String>>, String>;
    async fn chat(
        &self,
        job: Job,
        chunks: Streaming<String>,
    ) -> Result<impl Stream<Item = Result<String, String>>, String>;
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(super) call: u64,
    /// The time before the response, or before each item.
    pub(super) pause_ms: u64,
    /// How often each message repeats its call and its index.
    pub(super) repeats: usize,
    pub(super) items: u64,
}

impl Job {
    pub(super) fn payload(self, index: u64) -> String {
        format!("{} {index};", self.call).repeat(self.repeats)
    }

    pub(super) fn stream_from(self, start: u64) -> impl Stream<Item = String> + Send + 'static {
        stream::iter(start..self.items).then(move |index| async move {
            self.pause().await;
            self.payload(index)
        })
    }

    /// Records a response or an item at the client.
    pub(super) fn receive(self, payload: &str) {
        match payload.split([' ', ';']).nth(1).and_then(|index| index.parse().ok()) {
            Some(index) if payload == self.payload(index) => record(Event::Received { call: self.call, index }),
            _ => record(Event::Corrupt { call: self.call }),
        }
    }

    async fn pause(self) {
        // Handlers that never wait take another path in the server.
        if self.pause_ms > 0 {
            sleep(Duration::from_millis(self.pause_ms)).await;
        }
    }
}

/// A run of a handler, which ends when this is dropped.
struct Run(Job);

impl Run {
    fn start(job: Job) -> Self {
        record(Event::Started { call: job.call });
        Self(job)
    }

    fn expect(&self, is_intact: bool) {
        if !is_intact {
            record(Event::Corrupt { call: self.0.call });
        }
    }

    /// Lets the run last as long as `items`.
    fn during<S: Stream>(self, items: S) -> impl Stream<Item = S::Item> {
        items.inspect(move |_| {
            let _run = &self;
        })
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        record(Event::Ended { call: self.0.call });
    }
}

pub(super) struct Worker;

impl Jobs for Worker {
    async fn put(&self, job: Job, data: String) -> Result<String, String> {
        let run = Run::start(job);
        run.expect(data == job.payload(0));
        job.pause().await;
        Ok(data)
    }

    async fn get(&self, job: Job, data: String) -> Result<String, String> {
        self.put(job, data).await
    }

    async fn commit(&self, job: Job, data: String) -> Result<String, String> {
        self.put(job, data).await
    }

    async fn feed(&self, job: Job, start: u64) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(Run::start(job).during(job.stream_from(start).map(Ok)))
    }

    async fn upload(&self, job: Job, mut chunks: Streaming<String>) -> Result<String, String> {
        let run = Run::start(job);
        let mut count = 0;
        while let Some(chunk) = chunks.next().await {
            run.expect(chunk.map_err(|error| error.to_string())? == job.payload(count));
            count += 1;
        }
        run.expect(count == job.items);
        Ok(job.payload(0))
    }

    async fn poke(&self, job: Job, data: String) -> Result<String, String> {
        self.put(job, data).await
    }

    async fn peek(&self, job: Job, data: String) -> Result<String, String> {
        self.put(job, data).await
    }

    async fn watch(&self, job: Job, start: u64) -> Result<impl Stream<Item = Result<String, String>>, String> {
        self.feed(job, start).await
    }

    async fn chat(
        &self,
        job: Job,
        chunks: Streaming<String>,
    ) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(Run::start(job).during(chunks.map(|chunk| chunk.map_err(|error| error.to_string()))))
    }
}
