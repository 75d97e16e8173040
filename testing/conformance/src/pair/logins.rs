//! Logs in at a server of the other build: with a cookie, with a token, and through a director.

use std::{
    io::stdin,
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use rpcnet::{
    Channel, Credentials, Identity, User,
    channels::ConnectionState,
    interceptors::{Call, SendBearerToken},
    prelude::*,
    stream,
};

use super::process::{Process, lines};
use crate::{
    Outcome,
    case::{Case, cases, ensure, equal},
    cases::{client_config, error_of_kind, next},
    server,
};

pub(super) const CASES: &[Case<PathBuf>] =
    cases![login_of_connection, login_refused, login_of_call, login_ended, login_of_resumed_stream, login_forwarded];

/// The name in the certificate of the trusted director.
const DIRECTOR: &str = "director.example";
/// The id of a user. Its length in bytes differs from its length in characters.
const ZOE: &str = "zoë";

#[rpcnet::service]
trait Account {
    /// Returns the id of the caller's user, or an empty string.
    async fn user(&self) -> Result<String, String>;
    /// Works like `user`, and is public.
    async fn visitor(&self) -> Result<String, String>;
    /// Sends the id of the caller's user, and never ends.
    async fn watch(&self) -> Result<impl Stream<Item = Result<String, String>>, String>;
    /// Sends the id of the caller's user with `from`, and never ends.
    #[rpc(resume = from)]
    async fn follow(&self, from: u32) -> Result<impl Stream<Item = Result<(String, u32), String>>, String>;
}

struct Accounts;

impl Account for Accounts {
    async fn user(&self) -> Result<String, String> {
        Ok(Context::current().ok_or("no call")?.user_id().unwrap_or_default().to_owned())
    }

    async fn visitor(&self) -> Result<String, String> {
        self.user().await
    }

    async fn watch(&self) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(stream::iter([self.user().await]).chain(futures::stream::pending()))
    }

    async fn follow(&self, from: u32) -> Result<impl Stream<Item = Result<(String, u32), String>>, String> {
        Ok(stream::iter([Ok((self.user().await?, from))]).chain(futures::stream::pending()))
    }
}

/// Returns the user that the token or the cookie names.
fn user_of(caller: &Credentials) -> Result<User, RpcError> {
    match caller.bearer_token().or(caller.cookie("session")) {
        None => Err(RpcError::unauthenticated("no session")),
        Some("banned") => Err(RpcError::permission_denied("banned")),
        Some("zoe") => Ok(User::named(ZOE)),
        Some(name) => Ok(User::named(name)),
    }
}

/// Runs the role `login-server`, which trusts the director with the certificate `director`, in PEM. Each line of the
/// input is the id of a user to log out.
pub(crate) async fn run_login_server(director: &str) -> Outcome {
    let config = server::config().with_tcp_fallback(true).with_client_ca_cert(director).with_client_auth_optional(true);
    let server = Server::builder(config.build()?)
        .authenticate(|caller| async move { user_of(&caller) })
        .trusted_directors([DIRECTOR])
        .public(["Account.visitor"])
        .service(AccountServer::new(Accounts))
        .start()
        .await?;
    server::announce(&server)?;
    let mut input = lines(stdin());
    while let Some(id) = input.recv().await {
        server.disconnect_users(move |user: &String| *user == id);
    }
    Ok(())
}

/// A process with the role `login-server`.
struct Site {
    process: Process,
    address: SocketAddr,
    director: Identity,
}

impl Site {
    async fn start(program: &Path) -> Outcome<Self> {
        let director = Identity::self_signed([DIRECTOR])?;
        let (process, address) = Process::start(program, ["login-server", &director.certificate_pem()]).await?;
        Ok(Self { process, address, director })
    }

    /// Connects without credentials. `scheme` is the start of the target, and is empty for QUIC.
    async fn connect(&self, scheme: &str) -> Outcome<Client> {
        Ok(Client::connect(format!("{scheme}{}", self.address), client_config().build()?).await?)
    }

    async fn connect_with_cookie(&self, cookie: &str) -> Outcome<Client> {
        let config = client_config().with_websocket_header("cookie", cookie).build()?;
        Ok(Client::connect(format!("wss://{}", self.address), config).await?)
    }
}

fn with_token<C: Channel>(channel: C, token: &str) -> Outcome<AccountClient<impl Channel + use<C>>> {
    Ok(AccountClient::new(channel.with_interceptor(SendBearerToken::new(token)?)))
}

/// Fails unless the call was refused with an error of the given kind before its handler ran.
fn is_refused<T>(result: Result<T, CallError<String>>, kind: ErrorKind) -> Outcome {
    equal(error_of_kind(result, kind)?.executed(), Executed::No)
}

async fn login_of_connection(program: PathBuf) -> Outcome {
    let site = Site::start(&program).await?;
    let client = site.connect_with_cookie("session=zoe").await?;
    equal(AccountClient::new(client.clone()).user().await?, ZOE)?;
    equal(client.user_id().as_deref(), Some(ZOE))
}

async fn login_refused(program: PathBuf) -> Outcome {
    let site = Site::start(&program).await?;
    for (cookie, kind) in [("theme=dark", ErrorKind::Unauthenticated), ("session=banned", ErrorKind::PermissionDenied)]
    {
        let client = site.connect_with_cookie(cookie).await?;
        let account = AccountClient::new(client.clone());
        equal(account.visitor().await?, "")?;
        let state = client.connection_state();
        ensure(matches!(state, ConnectionState::Unauthenticated), format!("the state with `{cookie}` is {state:?}"))?;
        equal(client.user_id().as_deref(), None)?;
        is_refused(account.user().await, kind)?;
    }
    Ok(())
}

async fn login_of_call(program: PathBuf) -> Outcome {
    let site = Site::start(&program).await?;
    for scheme in ["", "tcp://", "wss://"] {
        let client = site.connect(scheme).await?;
        equal(with_token(client.clone(), "ada")?.user().await?, "ada")?;
        is_refused(with_token(client.clone(), "banned")?.user().await, ErrorKind::PermissionDenied)?;
        is_refused(AccountClient::new(client).user().await, ErrorKind::Unauthenticated)?;
    }
    Ok(())
}

async fn login_ended(program: PathBuf) -> Outcome {
    let mut site = Site::start(&program).await?;
    let token_client = with_token(site.connect("").await?, "ada")?;
    let cookie_client = AccountClient::new(site.connect_with_cookie("session=ada").await?);
    let mut of_token = token_client.watch().await?;
    let mut of_cookie = cookie_client.watch().await?;
    equal(next(&mut of_token).await?.as_deref(), Some("ada"))?;
    equal(next(&mut of_cookie).await?.as_deref(), Some("ada"))?;
    site.process.send("ada")?;
    equal(error_of_kind(next(&mut of_token).await, ErrorKind::Unauthenticated)?.executed(), Executed::Yes)?;
    error_of_kind(next(&mut of_cookie).await, ErrorKind::Connection).map(drop)
}

async fn login_of_resumed_stream(program: PathBuf) -> Outcome {
    let mut site = Site::start(&program).await?;
    let token = Arc::new(Mutex::new("Bearer ada"));
    let current = Arc::clone(&token);
    let send_token = move |call: &mut Call| call.metadata_mut().insert("authorization", *current.lock());
    let mut items = AccountClient::new(site.connect("").await?.with_interceptor(send_token)).follow(0).await?;
    equal(next(&mut items).await?, Some(("ada".to_owned(), 0)))?;
    site.process.send("ada")?;
    equal(next(&mut items).await?, Some(("ada".to_owned(), 1)))?;
    *token.lock() = "Bearer grace";
    site.process.send("ada")?;
    error_of_kind(next(&mut items).await, ErrorKind::Unauthenticated).map(drop)
}

async fn login_forwarded(program: PathBuf) -> Outcome {
    let site = Site::start(&program).await?;
    let config = client_config().with_identity(site.director.clone()).build()?;
    let trusted = start_director(Client::connect(site.address, config).await?).await?;
    equal(with_token(trusted.channel(), "zoe")?.user().await?, ZOE)?;
    let untrusted = start_director(site.connect("").await?).await?;
    is_refused(with_token(untrusted.channel(), "zoe")?.user().await, ErrorKind::PermissionDenied)
}

async fn start_director(worker: Client) -> Outcome<Server> {
    let director = Server::builder(server::config().build()?).authenticate(|caller| async move { user_of(&caller) });
    Ok(director.service(AccountServer::forward(worker)).start().await?)
}
