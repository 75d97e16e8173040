//! A server with a cookie login, whose responses, items and pushes name their user.
//!
//! It pushes to the users `ada` and `bob`. It prints its WebSocket port, and then a line for each call that runs as the
//! wrong user. Writing a cookie to its stdin disconnects the connections with that cookie.

use std::{
    collections::BTreeSet,
    env,
    io::{self, Write},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use rpcnet::{Credentials, RpcError, ServerMonitor, User, prelude::*, stream};
use tokio::time::sleep;

use crate::{Outcome, behaviour::CallbackClient};

/// The duration of a call, and the time between two items or pushes.
const INTERVAL: Duration = Duration::from_millis(10);

/// The cookies that have been logged out. A browser may still send one with a handshake that it has started earlier.
static ENDED_SESSIONS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

struct Session {
    name: String,
    cookie: String,
}

#[rpcnet::service]
trait Mail {
    /// Returns the name of the user. `owner` is the user who has started the call.
    #[rpc(idempotent)]
    async fn check(&self, owner: String) -> Result<String, String>;
    /// Streams the name of the user without end.
    #[rpc(resume = from)]
    async fn inbox(&self, owner: String, from: u32) -> Result<impl Stream<Item = Result<String, String>>, String>;
}

struct Mailbox;

impl Mail for Mailbox {
    async fn check(&self, owner: String) -> Result<String, String> {
        let name = caller(&owner)?;
        sleep(INTERVAL).await;
        Ok(name)
    }

    async fn inbox(&self, owner: String, _: u32) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(stream::unfold(caller(&owner)?, async |name| {
            sleep(INTERVAL).await;
            Some((Ok(name.clone()), name))
        }))
    }
}

/// Returns the user of the current call. Prints a line if that is not `owner`, because the response may get lost.
fn caller(owner: &str) -> Result<String, String> {
    let name = Context::current().and_then(|call| Some(call.user::<Session>()?.name.clone())).unwrap_or_default();
    if name != owner {
        writeln!(io::stdout(), "a handler for {owner} ran as {name}").map_err(|error| error.to_string())?;
    }
    Ok(name)
}

/// Reads the cookie `session=NAME.EXPIRY`, with milliseconds since 1970. Such a session outlasts a restart.
fn user_of(caller: &Credentials) -> Option<User> {
    let cookie = caller.cookie("session")?;
    if ENDED_SESSIONS.lock().contains(cookie) {
        return None;
    }
    let (name, expiry) = cookie.split_once('.')?;
    let expiry = UNIX_EPOCH + Duration::from_millis(expiry.parse().ok()?);
    let time_left = expiry.duration_since(SystemTime::now()).ok()?;
    Some(User::named(name).expires_in(time_left).with_value(Session { name: name.into(), cookie: cookie.into() }))
}

async fn push(server: ServerMonitor, name: &'static str) {
    loop {
        for peer in server.peers_of(|session: &Session| session.name == name) {
            tokio::spawn(async move { CallbackClient::new(peer.client).shout(name.to_owned()).await });
        }
        sleep(INTERVAL).await;
    }
}

/// Ends the session of each cookie on stdin, and disconnects it.
fn read_logouts(server: &ServerMonitor) -> io::Result<()> {
    for line in io::stdin().lines() {
        let cookie = line?;
        ENDED_SESSIONS.lock().insert(cookie.clone());
        server.disconnect_users(move |session: &Session| session.cookie == cookie);
    }
    Ok(())
}

/// Prints the port, and serves until stdin closes.
pub(crate) async fn serve() -> Outcome {
    let config = ServerConfig::without_tls()
        .with_plaintext_websocket("127.0.0.1:0")
        .with_allowed_origins(env::var("ORIGIN"))
        .with_calls_to_clients(true);
    let server = Server::builder(config.build()?)
        .authenticate(|caller| async move { user_of(&caller).ok_or_else(|| RpcError::unauthenticated("no session")) })
        .public(["rpcnet.Reflection"])
        .service(MailServer::new(Mailbox))
        .reflection()
        .start()
        .await?;
    for name in ["ada", "bob"] {
        tokio::spawn(push(server.monitor(), name));
    }
    writeln!(io::stdout(), "{}", server.plaintext_websocket_addr().ok_or("no WebSocket listener")?.port())?;
    let monitor = server.monitor();
    Ok(tokio::task::spawn_blocking(move || read_logouts(&monitor)).await??)
}
