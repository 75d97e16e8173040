//! Authentication with a session cookie. It asks for no password, so anyone can take any name.

use std::{
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime},
};

use axum::{
    extract::State,
    http::{
        HeaderMap, HeaderName, StatusCode,
        header::{CACHE_CONTROL, COOKIE, SET_COOKIE},
    },
    response::IntoResponse,
    routing::{MethodRouter, get},
};
use rpcnet::{Credentials, RpcError, ServerMonitor, User};
use serde::{Deserialize, Serialize};

use crate::table::Table;

const LIFETIME: Duration = Duration::from_secs(8 * 60 * 60);
const NAME_LENGTH_MAX: usize = 24;
const NOT_SAVED: Failure = (StatusCode::INTERNAL_SERVER_ERROR, "The session could not be saved.");

type Failure = (StatusCode, &'static str);
type SetCookie = [(HeaderName, String); 1];

/// The user of a connection.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) name: String,
    token: String,
    expires_at: SystemTime,
}

impl Session {
    fn time_left(&self) -> Duration {
        self.expires_at.duration_since(SystemTime::now()).unwrap_or_default()
    }
}

pub(crate) struct Logins {
    pub(crate) sessions: Table<Session>,
    pub(crate) server: Arc<OnceLock<ServerMonitor>>,
}

impl Logins {
    /// The authentication hook. Workers have the identity of the Unix socket, and browser clients a cookie.
    pub(crate) async fn authenticate(self: Arc<Self>, caller: Credentials) -> Result<User, RpcError> {
        if let Some(worker) = caller.peer_identity() {
            return Ok(User::named(format!("worker {worker}")));
        }
        let session = caller.cookie("session").and_then(|token| self.find_by_token(token));
        let session = session.ok_or_else(|| RpcError::unauthenticated("not logged in"))?;
        Ok(User::named(format!("person {}", session.name)).expires_in(session.time_left()).with_value(session))
    }

    /// Returns the routes of the login session. Unlike `POST`, pages of other origins cannot send `PUT` and `DELETE`.
    pub(crate) fn routes(self: Arc<Self>) -> MethodRouter {
        get(current_name).put(log_in).delete(log_out).with_state(self)
    }

    fn find(&self, headers: &HeaderMap) -> Option<Session> {
        let cookies = String::from_utf8_lossy(headers.get(COOKIE)?.as_bytes());
        self.find_by_token(cookies.split("; ").find_map(|cookie| cookie.strip_prefix("session="))?)
    }

    fn find_by_token(&self, token: &str) -> Option<Session> {
        let session = self.sessions.rows().borrow().iter().find(|session| session.token == token).cloned();
        session.filter(|session| !session.time_left().is_zero())
    }

    /// Ends the login session of a request, if it has one, and then closes its tabs' connections.
    async fn end(&self, headers: &HeaderMap) -> Result<(), Failure> {
        let Some(Session { token, .. }) = self.find(headers) else { return Ok(()) };
        self.sessions.update(|all| all.retain(|session| session.token != token)).await.map_err(|_| NOT_SAVED)?;
        if let Some(server) = self.server.get() {
            server.disconnect_users(move |session: &Session| session.token == token);
        }
        Ok(())
    }
}

/// Returns the name of the user, which is empty without a login session.
async fn current_name(State(logins): State<Arc<Logins>>, headers: HeaderMap) -> impl IntoResponse {
    ([(CACHE_CONTROL, "no-store")], logins.find(&headers).map(|session| session.name).unwrap_or_default())
}

async fn log_in(State(logins): State<Arc<Logins>>, headers: HeaderMap, name: String) -> Result<SetCookie, Failure> {
    let name = name.trim().to_owned();
    if !(1..=NAME_LENGTH_MAX).contains(&name.chars().count()) {
        return Err((StatusCode::BAD_REQUEST, "The name is empty or too long."));
    }
    logins.end(&headers).await?;
    let token = format!("{:032x}", rand::random::<u128>());
    let cookie = set_cookie(&token, LIFETIME);
    let session = Session { name, token, expires_at: SystemTime::now() + LIFETIME };
    logins.sessions.update(|all| all.push(session)).await.map_err(|_| NOT_SAVED)?;
    Ok(cookie)
}

async fn log_out(State(logins): State<Arc<Logins>>, headers: HeaderMap) -> Result<SetCookie, Failure> {
    logins.end(&headers).await?;
    Ok(set_cookie("", Duration::ZERO))
}

/// A site with HTTPS also sets `Secure`.
fn set_cookie(token: &str, lifetime: Duration) -> SetCookie {
    [(SET_COOKIE, format!("session={token}; Max-Age={}; Path=/; HttpOnly; SameSite=Strict", lifetime.as_secs()))]
}
