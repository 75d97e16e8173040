//! Lists and watches the EndpointSlices of a service.

use std::{pin::pin, time::Duration};

use futures::StreamExt;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::{
    Api, Client, Error,
    api::{ListParams, WatchEvent, WatchParams},
};
use tokio::time::{Instant, sleep, timeout};

use super::slices::{Service, Slices};
use crate::{
    outage::{REQUEST_PAUSE, describe},
    reporter::Reporter,
};

/// Keeps a copy of the EndpointSlices of a service up to date.
pub(super) struct Watch<'a> {
    api: Api<EndpointSlice>,
    /// The label selector for the slices of the service.
    selector: String,
    service: Service<'a>,
    slices: Slices,
    /// The resource version from which the watch continues, or `None` if the slices must be listed first.
    version: Option<String>,
    listed: Instant,
    /// The mistake in the source's settings that was last logged.
    mistake: Option<&'static str>,
    reporter: Reporter,
}

/// The reason why a request has failed.
enum Failure {
    /// The connection was lost, or there was no response.
    Connection(String),
    /// The API server has rejected the request, or its response is invalid. Repeating the request would not help.
    Response(String),
    /// The API server no longer has the changes since the last version, which is routine.
    Expired,
}

impl<'a> Watch<'a> {
    pub(super) fn new(client: Client, namespace: &str, name: &str, service: Service<'a>, reporter: Reporter) -> Self {
        let api = Api::namespaced(client, namespace);
        let selector = format!("kubernetes.io/service-name={name}");
        let listed = Instant::now();
        Self { api, selector, service, slices: Slices::default(), version: None, listed, mistake: None, reporter }
    }

    /// Reports the workers whenever they change. Never returns.
    pub(super) async fn run(mut self) {
        loop {
            let result = match self.version.clone() {
                Some(version) if self.listed.elapsed() < LIST_INTERVAL => self.watch(&version).await,
                _ => self.list().await,
            };
            let pause = match result {
                Ok(()) => REQUEST_PAUSE,
                Err(Failure::Connection(error)) => self.reporter.on_failure(&error),
                Err(Failure::Expired) => {
                    self.version = None;
                    REQUEST_PAUSE
                }
                Err(Failure::Response(error)) => {
                    self.version = None;
                    self.reporter.on_failure(&error)
                }
            };
            sleep(pause).await;
        }
    }

    /// Requests a list of all slices, and replaces the copy with it.
    async fn list(&mut self) -> Result<(), Failure> {
        let params = ListParams::default().labels(&self.selector);
        let list = timeout(RESPONSE_TIMEOUT, self.api.list(&params)).await.map_err(|_| Failure::timeout())??;
        self.version = list.metadata.resource_version;
        self.listed = Instant::now();
        self.slices = list.items.into_iter().collect();
        self.report();
        Ok(())
    }

    /// Applies the changes since `version`, until the API server ends the watch.
    async fn watch(&mut self, version: &str) -> Result<(), Failure> {
        let params = WatchParams::default().labels(&self.selector).timeout(WATCH_SECONDS);
        let started = timeout(RESPONSE_TIMEOUT, self.api.watch(&params, version)).await;
        let mut events = pin!(started.map_err(|_| Failure::timeout())??);
        self.report();
        while let Some(event) = events.next().await {
            match event? {
                WatchEvent::Added(slice) | WatchEvent::Modified(slice) => {
                    self.version.clone_from(&slice.metadata.resource_version);
                    self.slices.insert(slice);
                }
                WatchEvent::Deleted(slice) => {
                    self.slices.remove(&slice);
                    self.version = slice.metadata.resource_version;
                }
                WatchEvent::Bookmark(bookmark) => {
                    self.version = Some(bookmark.metadata.resource_version);
                    continue;
                }
                WatchEvent::Error(status) => return Err(Error::Api(status).into()),
            }
            self.report();
        }
        Ok(())
    }

    fn report(&mut self) {
        let mistake = if self.slices.is_empty() {
            Some("the service does not exist: check its name and its namespace")
        } else {
            self.slices.lack_port(self.service.port_name).then_some("the service has no TCP or UDP port with this name")
        };
        if let Some(mistake) = mistake.filter(|_| mistake != self.mistake) {
            let service = &*self.service.server_name;
            let port = self.service.port_name;
            tracing::warn!(service, port, "cannot find workers: {mistake}");
        }
        self.mistake = mistake;
        self.reporter.set(self.slices.workers(&self.service), mistake.unwrap_or("no pod is ready"));
    }
}

impl Failure {
    fn timeout() -> Self {
        Self::Connection(format!("no response within {RESPONSE_TIMEOUT:?}"))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let message = describe(&error);
        match error {
            Error::Api(status) if status.code == 410 => Self::Expired,
            Error::Api(_) | Error::SerdeError(_) => Self::Response(message),
            _ => Self::Connection(message),
        }
    }
}

/// The interval at which the slices are listed again, in case a watch misses changes. For example, an API server that
/// was restored from a backup is at an earlier version. It may send no changes until it has reached the version from
/// which the watch continues.
const LIST_INTERVAL: Duration = Duration::from_secs(600);

/// The duration after which the API server ends a watch. The next watch continues from the last version.
const WATCH_SECONDS: u32 = 60;

/// The time limit for a list, and for the start of a watch.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a connection may be silent before it is considered lost. Must be longer than a watch, because a watch
/// without changes may be silent.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(WATCH_SECONDS as u64 + 10);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_expired_version_is_routine() {
        let failure = |code: u16| {
            let status = serde_json::from_value(serde_json::json!({"status": "Failure", "code": code}));
            Failure::from(Error::Api(status.expect("a status")))
        };
        assert!(matches!(failure(410), Failure::Expired));
        assert!(matches!(failure(500), Failure::Response(_)));
    }
}
