//! Requests to etcd's JSON interface, which each member serves on the port for clients.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Request, StatusCode, Uri,
    body::{Bytes, Incoming},
    header::CONTENT_TYPE,
};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use rustls::ClientConfig;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use super::messages::{self, StreamMessage};
use crate::outage::describe;

/// A client for the members of an etcd cluster. After a failure, it uses the next member. It returns errors as text for
/// the log.
#[derive(Clone)]
pub(super) struct EtcdClient {
    http: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    members: Arc<[Uri]>,
    /// The index of the member to use.
    current: Arc<AtomicUsize>,
}

/// A streaming response, which contains one message per line.
pub(super) struct Messages {
    client: EtcdClient,
    member: usize,
    body: Incoming,
    /// The received bytes that were not returned yet.
    received: Vec<u8>,
    /// The number of bytes at the start of `received` that are known to contain no line break.
    searched: usize,
}

impl EtcdClient {
    /// Creates a client. `members` must not be empty.
    pub(super) fn new(members: Arc<[Uri]>, tls: ClientConfig) -> Self {
        let mut connector = HttpConnector::new();
        connector.enforce_http(false);
        connector.set_connect_timeout(Some(REQUEST_TIMEOUT));
        // A watch may be silent for hours, so only these probes detect the loss of its connection.
        connector.set_keepalive(Some(KEEPALIVE_TIME));
        connector.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
        connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
        let connector =
            HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().wrap_connector(connector);
        Self { http: Client::builder(TokioExecutor::new()).build(connector), members, current: Arc::default() }
    }

    /// Sends a request, and returns the response.
    pub(super) async fn request<T: DeserializeOwned>(&self, path: &str, message: &Value) -> Result<T, String> {
        let member = self.member();
        let respond = async {
            let body = Limited::new(self.send(member, path, message).await?, RESPONSE_BYTES_MAX).collect().await;
            let body = body.map_err(|error| self.fail(member, &describe(&*error)))?.to_bytes();
            serde_json::from_slice(&body).map_err(|error| self.fail(member, &format!("invalid response: {error}")))
        };
        timeout(REQUEST_TIMEOUT, respond).await.unwrap_or_else(|_| Err(self.time_out(member)))
    }

    /// Sends a request whose response is a stream.
    pub(super) async fn open(&self, path: &str, message: &Value) -> Result<Messages, String> {
        let member = self.member();
        let response = timeout(REQUEST_TIMEOUT, self.send(member, path, message)).await;
        let body = response.unwrap_or_else(|_| Err(self.time_out(member)))?;
        Ok(Messages { client: self.clone(), member, body, received: Vec::new(), searched: 0 })
    }

    async fn send(&self, member: usize, path: &str, message: &Value) -> Result<Incoming, String> {
        let uri = format!("{}/v3/{path}", self.members[member].to_string().trim_end_matches('/'));
        let request = Request::post(uri).header(CONTENT_TYPE, "application/json");
        // This header makes a member reject a watch while it has no connection to the cluster's leader. Without the
        // header, the watch would stay open, but report no changes.
        let request = request.header("grpc-metadata-hasleader", "true").body(Full::new(message.to_string().into()));
        let request = request.map_err(|error| self.fail(member, &error))?;
        let response = self.http.request(request).await.map_err(|error| self.fail(member, &describe(&error)))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response.into_body());
        }
        let body = Limited::new(response.into_body(), ERROR_BYTES_MAX).collect().await;
        let message = body.map_or_else(|error| describe(&*error), |body| messages::failure(&body.to_bytes()));
        // An unknown lease has the same status, but a message.
        let is_disabled = status == StatusCode::NOT_FOUND && message.is_empty();
        let advice = "etcd's JSON gateway is disabled: set `enable-grpc-gateway: true` in its configuration file";
        Err(self.fail(member, &format!("{status}: {}", if is_disabled { advice } else { &message })))
    }

    fn member(&self) -> usize {
        self.current.load(Ordering::Relaxed)
    }

    /// Selects the next member, unless another request has already done this. Returns a description of the error.
    fn fail(&self, member: usize, error: &dyn fmt::Display) -> String {
        let next = (member + 1) % self.members.len();
        // Fails if another request has selected the next member.
        let _ = self.current.compare_exchange(member, next, Ordering::Relaxed, Ordering::Relaxed);
        format!("{}: {error}", self.members[member])
    }

    fn time_out(&self, member: usize) -> String {
        self.fail(member, &format!("no response within {REQUEST_TIMEOUT:?}"))
    }
}

impl fmt::Debug for EtcdClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EtcdClient").field("members", &self.members).finish_non_exhaustive()
    }
}

impl Messages {
    /// Returns the next message, or `None` at the end of the stream.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, String> {
        loop {
            if let Some(length) = self.received[self.searched..].iter().position(|&byte| byte == b'\n') {
                let line: Vec<_> = self.received.drain(..=self.searched + length).collect();
                self.searched = 0;
                return match serde_json::from_slice(&line) {
                    Ok(StreamMessage::Result(message)) => Ok(Some(message)),
                    Ok(StreamMessage::Error(failure)) => Err(self.fail(&failure.message)),
                    Err(error) => Err(self.fail(&format!("invalid response: {error}"))),
                };
            }
            self.searched = self.received.len();
            match self.body.frame().await {
                None if self.received.is_empty() => return Ok(None),
                // The last message, such as an error, may have no line break.
                None => self.received.push(b'\n'),
                Some(Ok(frame)) => self.received.extend_from_slice(&frame.into_data().unwrap_or_default()),
                Some(Err(error)) => return Err(self.fail(&describe(&error))),
            }
            if self.received.len() > RESPONSE_BYTES_MAX {
                return Err(self.fail(&"the response is too large"));
            }
        }
    }

    fn fail(&self, error: &dyn fmt::Display) -> String {
        self.client.fail(self.member, error)
    }
}

/// The time limit of a request, and of the start of a stream.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum size of a response, and of a message in a stream. A list of 10,000 workers with some tags takes a tenth
/// of this size.
const RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;
const ERROR_BYTES_MAX: usize = 64 * 1024;

/// TCP keepalive: the silence before the first probe, the time between probes, and the number of unanswered probes
/// after which the connection is closed.
const KEEPALIVE_TIME: Duration = Duration::from_secs(10);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_RETRIES: u32 = 3;

#[cfg(test)]
mod tests {
    use super::super::Etcd;

    #[test]
    fn simultaneous_failures_switch_to_the_next_member_only_once() {
        let client = Etcd::builder(["http://one", "http://two", "http://three"]).build().expect("valid URLs").client;
        let failed = client.member();
        assert_eq!(client.fail(failed, &"lost"), "http://one/: lost");
        client.fail(failed, &"lost");
        assert_eq!(client.member(), 1);
        client.fail(1, &"lost");
        client.fail(2, &"lost");
        assert_eq!(client.member(), failed);
    }
}
