//! The application's hook, which sees the HTTP request of a WebSocket client and determines its user.

use std::{net::SocketAddr, sync::Arc};

use hyper::{
    HeaderMap, StatusCode, Uri,
    header::COOKIE,
    http::{Extensions, request::Parts},
};

use super::ServerShared;
use crate::{
    ErrorKind, RpcError, User,
    call::{debug_fields, find_cookie},
    dispatch::{Decision, HookError, Login},
    limits::Refusal,
};

/// The HTTP request with which a client opens a WebSocket: see
/// [`ServerBuilder::on_upgrade`](crate::ServerBuilder::on_upgrade). Requires the feature `websocket`.
///
/// # Moving to `authenticate`
///
/// `on_upgrade` protects only WebSocket. To serve both browsers and internal callers, move the hook's body to
/// [`authenticate`](crate::ServerBuilder::authenticate), and write `User::named(id).with_value(value)` instead of
/// `User::new(value)`. Admit the internal callers there by `peer_identity()` or `bearer_token()`.
pub struct UpgradeRequest {
    pub(super) head: Parts,
    pub(super) peer_addr: SocketAddr,
}

debug_fields!(UpgradeRequest { peer_addr });

impl UpgradeRequest {
    /// Returns the value of the first cookie with this name, without decoding it. Returns `None` if it is not UTF-8.
    pub fn cookie(&self, name: &str) -> Option<&str> {
        find_cookie(self.head.headers.get_all(COOKIE).iter().map(|line| line.as_bytes()), name)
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
        let hook = Box::pin(async move { (self.0)(request).await });
        let error = tokio::select! {
            ended = server.host.hook_runner.run(hook) => match ended {
                Ok(login) => return Ok(login),
                Err(error) => error,
            },
            () = server.life().stopped() => return Err(StatusCode::SERVICE_UNAVAILABLE),
        };
        let status = status_of(&error);
        let accounts = &server.host.accounts;
        if status.is_client_error() {
            accounts.refusals.count(Refusal::PermissionDenied);
            accounts.log(addr, "client refused by `on_upgrade`: ", error);
        } else {
            accounts.log(addr, "client refused, because `on_upgrade` has failed: ", error);
        }
        Err(status)
    }
}

fn status_of(error: &HookError) -> StatusCode {
    match error.kind() {
        Some(ErrorKind::Unauthenticated) => StatusCode::UNAUTHORIZED,
        Some(ErrorKind::PermissionDenied) => StatusCode::FORBIDDEN,
        None if matches!(error, HookError::Panicked) => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}
