//! Answers the HTTP requests of WebSocket clients and health checks, on the server's own listeners and inside other
//! HTTP servers.

use std::{
    convert::Infallible,
    fmt,
    future::{Ready, ready},
    net::SocketAddr,
    sync::Arc,
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use hyper::{
    Method, Request, Response, StatusCode,
    header::{CACHE_CONTROL, CONNECTION, CONTENT_TYPE, HeaderValue, ORIGIN},
    http::Extensions,
    server::conn::http1,
    service::service_fn,
    upgrade::OnUpgrade,
};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;

use super::{Server, ServerShared, UpgradeHook, UpgradeRequest, streams::AdmittedClient};
use crate::{
    Carrier, ErrorKind, RpcError, User,
    call::{HttpRequest, NO_ADDR, canonical},
    carrier::{self, InvalidUpgrade, QMUX_PROTOCOL, RemoteEnd, TcpSocket, buffered},
    limits::Refusal,
    wire::printable,
};

/// A tower service that accepts rpcnet's WebSocket clients inside an HTTP server, such as axum or hyper. Requires the
/// feature `websocket`.
///
/// A request without an upgrade is a health check, and gets the status 200 or 503 for the server's
/// [readiness](Server::readiness).
///
/// The HTTP server must support upgrades of HTTP/1.1, and should set `TCP_NODELAY`. Clients have no identity, so
/// methods with `allow` refuse them. [`with_allowed_origins`](crate::ServerConfigBuilder::with_allowed_origins) and
/// [`with_trusted_proxies`](crate::ServerConfigBuilder::with_trusted_proxies) apply. `examples/anywhere` shares a port
/// with axum:
///
/// ```text
/// let rpc = server.websocket_service().with_peer_addr(|request| Some(request.get::<ConnectInfo<SocketAddr>>()?.0));
/// let app = Router::new().route("/", get(home)).route_service("/rpc", rpc);
/// ```
#[derive(Clone)]
pub struct WebSocketService<H = ()> {
    hook: H,
    shared: Arc<ServerShared>,
    peer_addr: fn(&Extensions) -> Option<SocketAddr>,
}

impl Server {
    /// Returns a service that passes the WebSocket clients of an HTTP server to this server.
    pub fn websocket_service(&self) -> WebSocketService {
        WebSocketService {
            hook: (),
            shared: Arc::clone(&self.shared),
            peer_addr: |extensions| extensions.get().copied(),
        }
    }

    /// Returns the address of [`with_plaintext_websocket`](crate::ServerConfigBuilder::with_plaintext_websocket), with
    /// the port that the system has assigned.
    pub fn plaintext_websocket_addr(&self) -> Option<SocketAddr> {
        self.plaintext_websocket_addr.filter(|_| self.probe_addr().is_none())
    }

    /// Returns the address of [`with_probe_addr`](crate::ServerConfigBuilder::with_probe_addr), with the port that the
    /// system has assigned.
    pub fn probe_addr(&self) -> Option<SocketAddr> {
        self.plaintext_websocket_addr.filter(|_| self.shared.config.settings().listeners.web.is_for_probes)
    }
}

impl WebSocketService {
    /// Sets the hook that determines the [`User`] of each connection of this service, or refuses it.
    ///
    /// It works like [`ServerBuilder::on_upgrade`](crate::ServerBuilder::on_upgrade), and also sees the
    /// [extensions](UpgradeRequest::extensions) of the HTTP server's middleware.
    ///
    /// If the server already has a listener, gateway or connection that would bypass the hook, this logs an error and
    /// stops the server. Use [`authenticate`](crate::ServerBuilder::authenticate) for such a server.
    #[must_use]
    pub fn on_upgrade<F>(
        self,
        hook: impl Fn(UpgradeRequest) -> F + Send + Sync + 'static,
    ) -> WebSocketService<UpgradeHook>
    where
        F: Future<Output = Result<User, RpcError>> + Send + 'static,
    {
        if let Err(error) = self.shared.add_upgrade_hook() {
            tracing::error!("stopping the server: {error}");
            self.shared.life().stop();
        }
        WebSocketService { hook: UpgradeHook::new(hook), shared: self.shared, peer_addr: self.peer_addr }
    }
}

impl<H> WebSocketService<H> {
    /// Sets the function that finds the address of the HTTP server's peer in the extensions of a request (default: an
    /// extension of the type `SocketAddr`). Clients without an address share the limits of one address.
    #[must_use]
    pub fn with_peer_addr(self, peer_addr: fn(&Extensions) -> Option<SocketAddr>) -> Self {
        Self { peer_addr, ..self }
    }

    fn admit<B>(&self, request: Request<B>) -> Answer {
        let peer = RemoteEnd::new(Carrier::WebSocket, (self.peer_addr)(request.extensions()).unwrap_or(NO_ADDR));
        admit(&self.shared, request, &peer, false)
    }

    /// Serves the client if it is admitted, and returns its response.
    fn finish(&self, answer: Answer) -> Response<String> {
        answer.finish(|client, upgrade| {
            let socket = async { Some(carrier::serve_websocket(buffered(TokioIo::new(upgrade.await.ok()?)))) };
            self.shared.io_runtimes.spawn(client.serve_when(socket));
        })
    }
}

impl<B> tower_service::Service<Request<B>> for WebSocketService {
    type Response = Response<String>;
    type Error = Infallible;
    type Future = Ready<Result<Response<String>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let response = match self.admit(request) {
            // This service must not be a way around the hook of the listeners.
            Answer::Upgrade(_, request) if self.shared.upgrade_hook.is_some() => {
                let reason = "the server has a hook, but its mounted service has none; call `on_upgrade` on both";
                self.shared.host.accounts.log(request.peer_addr, UPGRADE_FAILED, reason);
                refusal(StatusCode::INTERNAL_SERVER_ERROR)
            }
            Answer::Upgrade(opening, request) => {
                match self.shared.add_entrance("a mounted `websocket_service` without a hook") {
                    Ok(()) => self.finish(Answer::Upgrade(opening, request)),
                    Err(error) => {
                        self.shared.host.accounts.log(request.peer_addr, UPGRADE_FAILED, error);
                        refusal(StatusCode::INTERNAL_SERVER_ERROR)
                    }
                }
            }
            answer => self.finish(answer),
        };
        ready(Ok(response))
    }
}

impl<B> tower_service::Service<Request<B>> for WebSocketService<UpgradeHook> {
    type Response = Response<String>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<String>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let answer = self.admit(request);
        let service = self.clone();
        Box::pin(async move {
            let answer = answer.ask(&service.hook, &service.shared).await;
            Ok(service.finish(answer))
        })
    }
}

impl<H> fmt::Debug for WebSocketService<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebSocketService").finish_non_exhaustive()
    }
}

/// Answers the first request on one of the server's own listeners.
pub(super) async fn handshake(
    shared: &Arc<ServerShared>,
    socket: TcpSocket,
    peer: RemoteEnd,
    uses_tls: bool,
) -> Option<(AdmittedClient, TcpSocket)> {
    let accepted = Mutex::new(None);
    let service = service_fn(|request| {
        let is_probe = shared.config.settings().listeners.is_for_probes(uses_tls);
        let mut answer =
            if is_probe { answer_probe(shared, &request) } else { admit(shared, request, &peer, uses_tls) };
        let accepted = &accepted;
        async move {
            if let Some(hook) = &shared.upgrade_hook {
                answer = answer.ask(hook, shared).await;
            }
            let mut response = answer.finish(|client, upgrade| *accepted.lock() = Some((client, upgrade)));
            response.headers_mut().entry(CONNECTION).or_insert(HeaderValue::from_static("close"));
            Ok::<_, Infallible>(response)
        }
    });
    let connection = http1::Builder::new().max_buf_size(HEAD_BYTES_MAX).serve_connection(TokioIo::new(socket), service);
    if let Err(error) = connection.with_upgrades().await {
        // Other errors mean that the peer has left, as health checks do once they have read the status.
        if error.is_parse() {
            let reason = format_args!("{error}; check the client's port and scheme, and that proxies use HTTP/1.1");
            shared.host.accounts.log(peer.addr, UPGRADE_FAILED, reason);
        } else if error.is_incomplete_message() {
            shared.host.accounts.log_abandoned_handshake(peer.addr, "the client closed the connection during HTTP");
        }
        return None;
    }
    let (client, upgrade) = accepted.into_inner()?;
    Some((client, carrier::serve_websocket(TokioIo::new(upgrade.await.ok()?))))
}

/// The answer to an HTTP request, before it is sent.
enum Answer {
    /// The response to a health check, or a refusal.
    Final(Response<String>),
    /// A client that the server's settings admit.
    Upgrade(Box<Opening>, Box<UpgradeRequest>),
    /// A client that a hook has accepted as well.
    Accepted(Box<Opening>),
}

/// A connection that opens once `response` is sent.
struct Opening {
    client: AdmittedClient,
    upgrade: OnUpgrade,
    response: Response<String>,
}

impl Answer {
    /// Lets `hook` decide on an admitted client. The limits of connections thus also limit the running hooks.
    async fn ask(self, hook: &UpgradeHook, shared: &ServerShared) -> Self {
        let Self::Upgrade(mut opening, request) = self else { return self };
        match hook.clone().run(shared, *request).await {
            Ok(login) => {
                opening.client.login = Some(login);
                Self::Accepted(opening)
            }
            Err(status) => Self::Final(refusal(status)),
        }
    }

    /// Returns the response. Calls `accept` if the connection opens.
    fn finish(self, accept: impl FnOnce(AdmittedClient, OnUpgrade)) -> Response<String> {
        match self {
            Self::Final(response) => response,
            Self::Upgrade(opening, _) | Self::Accepted(opening) => {
                let Opening { client, upgrade, response } = *opening;
                accept(client, upgrade);
                response
            }
        }
    }
}

/// Checks a request from `peer` against the server's settings and limits.
fn admit<B>(shared: &Arc<ServerShared>, mut request: Request<B>, peer: &RemoteEnd, uses_tls: bool) -> Answer {
    if !carrier::is_websocket_handshake(&request)
        && [Method::GET, Method::HEAD, Method::OPTIONS].contains(request.method())
    {
        return Answer::Final(health(shared));
    }
    let upgrade: Option<OnUpgrade> = request.extensions_mut().remove();
    let web = &shared.config.settings().listeners.web;
    let accounts = &shared.host.accounts;
    let headers = request.headers();
    let addr = web.client_addr(peer.addr, headers.get_all("x-forwarded-for").iter().map(HeaderValue::as_bytes));
    let (response, upgrade) = match (carrier::accept_websocket(&request), upgrade) {
        (Ok(response), Some(upgrade)) => (response, upgrade),
        (Ok(_), None) => return Answer::Final(reject(shared, addr, InvalidUpgrade::Unsupported)),
        (Err(reason), _) => return Answer::Final(reject(shared, addr, reason)),
    };
    if let Some(origin) = headers.get_all(ORIGIN).iter().find(|origin| !web.allows_origin(origin.as_bytes())) {
        let origin = printable(&String::from_utf8_lossy(origin.as_bytes()));
        accounts.refusals.count(Refusal::PermissionDenied);
        accounts.log(addr, "client refused: `with_allowed_origins` does not contain ", origin);
        return Answer::Final(plain_text(
            StatusCode::FORBIDDEN,
            "connection refused: this origin is not allowed".to_owned(),
        ));
    }
    let (certificates, is_owed_service) = (peer.certificates.clone(), peer.is_owed_service);
    let peer = RemoteEnd { certificates, is_owed_service, ..RemoteEnd::new(Carrier::WebSocket, addr) };
    let admitted =
        if uses_tls { AdmittedClient::new(shared, peer) } else { AdmittedClient::without_tls(shared, peer, None) };
    match admitted {
        Ok(mut client) => {
            if shared.host.login_policy.is_some() {
                let lines = headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
                client.request = Some(HttpRequest::new(lines, request.uri().query(), false));
            }
            let request = UpgradeRequest { head: request.into_parts().0, peer_addr: canonical(addr) };
            Answer::Upgrade(Box::new(Opening { client, upgrade, response }), Box::new(request))
        }
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            Answer::Final(plain_text(StatusCode::FORBIDDEN, error.to_string()))
        }
        Err(error) => Answer::Final(plain_text(StatusCode::SERVICE_UNAVAILABLE, error.to_string())),
    }
}

fn answer_probe<B>(shared: &ServerShared, request: &Request<B>) -> Answer {
    Answer::Final(match request.uri().path() {
        "/livez" => plain_text(StatusCode::OK, "alive".to_owned()),
        _ => health(shared),
    })
}

/// Answers a health check. The reasons are left out, because anyone can ask.
fn health(shared: &ServerShared) -> Response<String> {
    let mut response = match shared.readiness() {
        Ok(()) => plain_text(StatusCode::OK, "ready".to_owned()),
        Err(_) => plain_text(StatusCode::SERVICE_UNAVAILABLE, "not ready".to_owned()),
    };
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Logs an invalid handshake, and returns its response.
fn reject(shared: &ServerShared, addr: SocketAddr, reason: InvalidUpgrade) -> Response<String> {
    shared.host.accounts.log(addr, UPGRADE_FAILED, reason);
    let text = format!("this is an rpcnet server, for WebSocket with the subprotocol {QMUX_PROTOCOL}: {reason}");
    let mut response = plain_text(StatusCode::BAD_REQUEST, text);
    reason.apply_to(&mut response);
    response
}

fn refusal(status: StatusCode) -> Response<String> {
    plain_text(status, "connection refused: the server's log has the reason".to_owned())
}

fn plain_text(status: StatusCode, text: String) -> Response<String> {
    let mut response = Response::new(text + "\n");
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

const UPGRADE_FAILED: &str = "WebSocket upgrade failed: ";

/// The maximum size of a request's head, which may contain the cookies of a browser.
const HEAD_BYTES_MAX: usize = 32 * 1024;
