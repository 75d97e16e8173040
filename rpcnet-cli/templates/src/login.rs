//! The login. To require it, write `is_password_of`, and set `IS_REQUIRED`.

use std::{
    collections::BTreeMap,
    io,
    time::{Duration, Instant},
};

use axum::{
    Form, Router,
    extract::{Request, State},
    http::{HeaderMap, StatusCode, Uri},
    middleware,
    response::{IntoResponse, Redirect, Response},
    routing::post,
};
use rpcnet::{Credentials, RpcError, ServerMonitor, User};
use serde::Deserialize;
use tokio::sync::Mutex;

/// Whether calls need a login. While it is `false`, anyone can call all services, and has no user.
pub const IS_REQUIRED: bool = false;

/// The services and methods that never need a login, such as `Greeting.greet` or `rpcnet.Reflection`.
pub const PUBLIC: &[&str] = &[];

/// Checks a password against your accounts.
async fn is_password_of(_name: &str, _password: String) -> io::Result<bool> {
    Ok(false)
}

const SESSION_LIFETIME: Duration = Duration::from_secs(8 * 60 * 60);

/// The sessions by their tokens. To survive a restart, or for several servers, use a database.
static SESSIONS: Mutex<BTreeMap<String, Session>> = Mutex::const_new(BTreeMap::new());

struct Session {
    name: String,
    end: Instant,
}

/// Identifies the connections of a session at its logout.
struct Token(String);

/// Determines the user of every caller. Handlers get the name from `Context::user_id`.
pub async fn authenticate(caller: Credentials) -> Result<User, RpcError> {
    let token = caller.bearer_token().or(caller.cookie("session"));
    let sessions = SESSIONS.lock().await;
    let Some((token, session)) = token.and_then(|token| sessions.get_key_value(token)) else {
        return Ok(User::anonymous());
    };
    Ok(User::named(&session.name)
        .with_value(Token(token.clone()))
        .expires_in(session.end.saturating_duration_since(Instant::now())))
}

/// Returns the routes that set and remove the cookie, which a call cannot do.
pub fn routes(server: ServerMonitor) -> Router {
    Router::new()
        .route("/login", post(log_in))
        .route("/logout", post(log_out))
        .route_layer(middleware::map_request(refuse_foreign_pages))
        .with_state(server)
}

#[derive(Deserialize)]
struct LoginForm {
    name: String,
    password: String,
}

async fn log_in(
    State(server): State<ServerMonitor>,
    headers: HeaderMap,
    Form(LoginForm { name, password }): Form<LoginForm>,
) -> Response {
    match is_password_of(&name, password).await {
        Ok(true) => {}
        Ok(false) => return (StatusCode::FORBIDDEN, "Wrong name or password.").into_response(),
        Err(error) => {
            eprintln!("cannot check a password: {error}");
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        }
    }
    // Other tabs of this browser must not continue as the previous user.
    end_session(&server, &headers).await;

    let token = format!("{:032x}", rand::random::<u128>());
    let now = Instant::now();
    let end = now + SESSION_LIFETIME;
    let mut sessions = SESSIONS.lock().await;
    sessions.retain(|_, session| session.end > now);
    sessions.insert(token.clone(), Session { name, end });
    redirect_with_cookie(&headers, &token, SESSION_LIFETIME)
}

async fn log_out(State(server): State<ServerMonitor>, headers: HeaderMap) -> Response {
    end_session(&server, &headers).await;
    redirect_with_cookie(&headers, "", Duration::ZERO)
}

/// Deletes the session of a request, and then closes its connections.
async fn end_session(server: &ServerMonitor, headers: &HeaderMap) {
    for line in headers.get_all("cookie") {
        for cookie in String::from_utf8_lossy(line.as_bytes()).split(';') {
            if let Some(token) = cookie.trim().strip_prefix("session=")
                && let Some((token, _)) = SESSIONS.lock().await.remove_entry(token)
            {
                server.disconnect_users(move |other: &Token| other.0 == token);
            }
        }
    }
}

fn redirect_with_cookie(headers: &HeaderMap, token: &str, lifetime: Duration) -> Response {
    let seconds = lifetime.as_secs();
    let mut cookie = format!("session={token}; Max-Age={seconds}; HttpOnly; SameSite=Lax");
    // Safari drops a `Secure` cookie of a page without HTTPS, even on this machine.
    if !is_from_local_page(headers) {
        cookie.push_str("; Secure");
    }
    ([("set-cookie", cookie)], Redirect::to("/")).into_response()
}

/// Returns whether the browser has loaded the page from its own machine, without HTTPS.
fn is_from_local_page(headers: &HeaderMap) -> bool {
    let origin = headers.get("origin").map(|origin| origin.as_bytes());
    let Some(origin) = origin.and_then(|origin| Uri::try_from(origin).ok()) else {
        return false;
    };
    origin.scheme_str() == Some("http")
        && matches!(origin.host(), Some("localhost" | "127.0.0.1" | "[::1]"))
}

/// Keeps a form on another site from logging a visitor in or out.
async fn refuse_foreign_pages(request: Request) -> Result<Request, StatusCode> {
    match request.headers().get("sec-fetch-site") {
        Some(site) if site != "same-origin" => Err(StatusCode::FORBIDDEN),
        _ => Ok(request),
    }
}
