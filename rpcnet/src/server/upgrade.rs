//! The application's hook, which sees the HTTP request of a WebSocket client and determines its user.

use std::{net::SocketAddr, sync::Arc};

use futures::future::BoxFuture;
use hyper::{
    HeaderMap, StatusCode, Uri,
    header::COOKIE,
    http::{Extensions, request::Parts},
};
use tokio::{task::JoinSet, time::timeout};

use super::{ServerShared, User, users::Login};
use crate::{ErrorKind, RpcError, call::debug_fields, limits::Refusal, peer_text::printable};

/// The HTTP request with which a client opens a WebSocket: see
/// [`ServerBuilder::on_upgrade`](crate::ServerBuilder::on_upgrade). Requires the feature `websocket`.
pub struct UpgradeRequest {
    pub(super) head: Parts,
    pub(super) peer_addr: SocketAddr,
}

debug_fields!(UpgradeRequest { peer_addr });

impl UpgradeRequest {
    /// Returns the value of the first cookie with this name, without decoding it. Returns `None` if it is not UTF-8.
    pub fn cookie(&self, name: &str) -> Option<&str> {
        let lists = self.head.headers.get_all(COOKIE).into_iter();
        let mut cookies = lists.flat_map(|list| list.as_bytes().split(|byte| *byte == b';'));
        let value = cookies.find_map(|cookie| cookie.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="))?;
        std::str::from_utf8(value).ok()
    }

    /// Returns the value of the first header with this name, if it is ASCII text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }

    /// Returns all headers.
    pub fn headers(&self) -> &HeaderMap {
        &self.head.headers
    }

    /// Returns the path and the query.
    pub fn uri(&self) -> &Uri {
        &self.head.uri
    }

    /// Returns the values that the HTTP server and its middleware have attached, such as axum's `Extension`s.
    pub fn extensions(&self) -> &Extensions {
        &self.head.extensions
    }

    /// Returns the client's address, as in [`Context::peer_addr`](crate::Context::peer_addr).
    pub fn peer_addr(&self) -> SocketAddr {
        self.peer_addr
    }
}

/// The hook of a service that [`WebSocketService::on_upgrade`](crate::WebSocketService::on_upgrade) has returned.
#[derive(Clone)]
pub struct UpgradeHook(Arc<dyn Fn(UpgradeRequest) -> Decision + Send + Sync>);

type Decision = BoxFuture<'static, Result<User, RpcError>>;

debug_fields!(UpgradeHook {});

impl UpgradeHook {
    pub(super) fn new<F>(hook: impl Fn(UpgradeRequest) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<User, RpcError>> + Send + 'static,
    {
        Self(Arc::new(move |request| Box::pin(hook(request))))
    }

    /// Runs the hook. If it does not accept the client, logs the reason and returns the status of the response.
    pub(super) async fn run(self, server: &ServerShared, request: UpgradeRequest) -> Result<Login, StatusCode> {
        let addr = request.peer_addr;
        let login = server.logins.begin();
        let decide = async move {
            let user = (self.0)(request).await?;
            login.accept(user).ok_or_else(|| RpcError::unauthenticated("its login has ended"))
        };
        // A task contains a panic, and a set ends its task when it is dropped.
        let mut task = JoinSet::new();
        task.spawn_on(decide, &server.host.application);
        let ended = tokio::select! {
            ended = timeout(server.config.settings().handshake_timeout, task.join_next()) => ended,
            () = server.life().stopped() => return Err(StatusCode::SERVICE_UNAVAILABLE),
        };
        let (status, reason) = match ended {
            Ok(Some(Ok(Ok(login)))) => return Ok(login),
            Ok(Some(Ok(Err(error)))) => (status_of(&error), error.to_string()),
            Ok(_) => (StatusCode::INTERNAL_SERVER_ERROR, "the hook has panicked".to_owned()),
            Err(_) => (StatusCode::SERVICE_UNAVAILABLE, "the hook has exceeded the handshake timeout".to_owned()),
        };
        let accounts = &server.host.accounts;
        if status.is_client_error() {
            accounts.refusals.count(Refusal::PermissionDenied);
            accounts.log(addr, "client refused by `on_upgrade`: ", printable(&reason));
        } else {
            accounts.log(addr, "client refused, because `on_upgrade` has failed: ", printable(&reason));
        }
        Err(status)
    }
}

fn status_of(error: &RpcError) -> StatusCode {
    match error.kind() {
        ErrorKind::Unauthenticated => StatusCode::UNAUTHORIZED,
        ErrorKind::PermissionDenied => StatusCode::FORBIDDEN,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}
