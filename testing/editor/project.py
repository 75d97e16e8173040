"""Writes a workspace in which the crate `app` implements and calls the service of the crate `api`."""

import shutil
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Form:
    """A method, and the type of its call's result. `{Stream}` differs between the two clients."""

    name: str
    returned: str
    result: str
    takes_stream: bool = False

    @property
    def signature(self) -> str:
        arguments = ", users: Streaming<User>" if self.takes_stream else ""
        return f"async fn {self.name}(&self{arguments})" + (f" -> {self.returned}" if self.returned else "")

    @property
    def returns_stream(self) -> bool:
        return "impl Stream" in self.returned


VALUE = "Result<User, CallError<Failure>>"
OPAQUE = "Result<User, CallError<HandlerError>>"
PLAIN = "Result<User, RpcError>"
STREAM = "Result<{Stream}<User, Failure>, CallError<Failure>>"
PLAIN_STREAM = "Result<Plain{Stream}<User>, RpcError>"
FORMS = [
    Form("written_out", "Result<User, Failure>", VALUE),
    Form("aliased", "Outcome<User>", VALUE),
    Form("qualified", "errors::Result<User>", VALUE),
    Form("opaque_aliased", "anyhow::Result<User>", OPAQUE),
    Form("opaque_written_out", "Result<User, Box<dyn std::error::Error + Send + Sync>>", OPAQUE),
    Form("boxed", "Outcome<std::pin::Pin<Box<dyn Stream<Item = Outcome<User>> + Send>>>", STREAM),
    Form("named", "User", PLAIN),
    Form("standard", "Vec<User>", "Result<Vec<User>, RpcError>"),
    Form("nothing", "", "Result<(), RpcError>"),
    Form("watch_named", "impl Stream<Item = User>", PLAIN_STREAM),
    Form("watch_standard", "impl Stream<Item = u8>", "Result<Plain{Stream}<u8>, RpcError>"),
    Form("watch_aliased", "impl Stream<Item = Outcome<User>>", STREAM),
    Form("open_written_out", "Result<impl Stream<Item = Result<User, Failure>>, Failure>", STREAM),
    Form("open_named", "Result<impl Stream<Item = User>, Failure>", STREAM),
    Form("open_aliased", "Outcome<impl Stream<Item = Outcome<User>>>", STREAM),
    Form("open_mixed", "Outcome<impl Stream<Item = User>>", STREAM),
    Form("upload_named", "User", PLAIN, takes_stream=True),
    Form("upload_aliased", "Outcome<User>", VALUE, takes_stream=True),
    Form("chat_named", "impl Stream<Item = User>", PLAIN_STREAM, takes_stream=True),
    Form("chat_aliased", "Outcome<impl Stream<Item = Outcome<User>>>", STREAM, takes_stream=True),
]

TYPES = """pub use rpcnet::prelude::*;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct User { pub id: u64 }
#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct Failure;
pub type Outcome<T> = Result<T, Failure>;
pub mod errors { pub type Result<T> = super::Outcome<T>; }
"""

# These items show the limits of rust-analyzer without rpcnet: a macro that uses a name for three methods, and a trait.
CONTROL = """
macro_rules! three_methods {
    (#[$documentation:meta] fn $name:ident) => {
        pub trait Controlled { #[$documentation] fn $name(&self); }
        pub struct ControlledClient;
        impl ControlledClient { #[$documentation] pub fn $name(&self) {} }
        pub struct ControlledBlockingClient;
        impl ControlledBlockingClient { #[$documentation] pub fn $name(&self) {} }
    };
}
three_methods! {
    /// About control.
    fn control
}
#[allow(async_fn_in_trait)]
pub trait Watching { async fn watch(&self) -> impl Stream<Item = u8>; }
"""
CONTROL_USES = """
impl Controlled for Handler { fn control(&self) {} }
pub fn use_control(client: ControlledClient, blocking: ControlledBlockingClient) {
    client.control();
    blocking.control();
}
"""

# Correct services with attributes, options and names that lints look at.
ATTRIBUTES = """use crate::*;

#[rpcnet::service(blocking, client = "Caller", methods = "Table")]
pub trait Options {
    #[rpc(idempotent, timeout = "1s")]
    async fn r#type(&self, r#in: u8, _hint: u8) -> u8 { r#in }
    #[rpc(resume = after, cursor = id)]
    async fn follow(&self, after: u64) -> impl Stream<Item = User>;
    #[deprecated]
    async fn connect(&self) -> Outcome<u8>;
    #[cfg(false)]
    async fn missing(&self, missing: Missing) -> Missing;
    #[allow(non_snake_case)]
    async fn readURL(&self, fromURL: String) -> User;
}

#[rpcnet::service(blocking)]
#[allow(non_snake_case, non_camel_case_types)]
pub trait foreign_names {
    async fn getValue(&self, keyName: u8) -> User;
}

#[forbid(nonstandard_style, unused_variables)]
pub mod forbidding {
    #[rpcnet::service(blocking)]
    pub trait Strict {
        async fn brightness(&self, lamp: u8) -> crate::User;
    }
}
"""

# Traits whose clients implement them, and the types of the variables in their callers.
EXISTING = """use crate::*;

impl From<rpcnet::RpcError> for Failure { fn from(_: rpcnet::RpcError) -> Self { Self } }

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Reader: Send + Sync {
    async fn find(&self, name: &str, like: &[&User]) -> anyhow::Result<User>;
    async fn first(&self) -> Outcome<User>;
    #[rpc(skip)]
    async fn fill(&self, user: &mut User) -> Result<(), Failure>;
    #[rpc(on_client)]
    fn key(&self) -> u8 { 0 }
}

#[rpcnet::service(implement, error = Failure)]
pub trait Writer: Reader {
    type Error;
    async fn save(&self, user: &User) -> Result<User, Self::Error>;
}

pub async fn call(reader: ReaderClient, writer: WriterClient, user: &User) {
    let _own = reader.find("a", &[user]).await;
    let _aliased = reader.first().await;
    let _named = writer.save(user).await;
    let object: std::sync::Arc<dyn Reader> = std::sync::Arc::new(reader);
    let _declared = object.first().await;
    let _server = ReaderServer::from_arc(object);
    let _inherited = rpcnet::channels::Remote(writer).first().await;
}
"""
BLOCK = """use crate::*;

pub struct Accounts;

#[rpcnet::service]
impl Accounts {
    /// About deposit.
    #[rpc(idempotent)]
    pub async fn deposit(&self, name: &str, mut cents: u64) -> Outcome<User> {
        cents += self.read(name);
        let _in_body = User { id: cents };
        Ok(_in_body)
    }
    #[rpc(on_client = false)]
    pub fn is_local(&self) -> bool { true }
    fn read(&self, _: &str) -> u64 { 0 }
}

pub async fn call(accounts: Accounts, client: AccountsClient, object: &dyn AccountsApi) {
    let _local = accounts.deposit("a", 1).await;
    let _remote = client.deposit("a", 1).await;
    let _either = object.deposit("a", 1).await;
    let _server = AccountsServer::new(accounts);
}
"""
DECLARED = "Result<User, Failure>"
BLOCK_TYPES = {"_in_body": "User", "_local": DECLARED, "_remote": VALUE, "_either": DECLARED}
EXISTING_TYPES = {"_own": OPAQUE, "_aliased": VALUE, "_named": VALUE, "_declared": DECLARED, "_inherited": DECLARED}
INVALID = """#[rpcnet::service]
pub trait Invalid {
    async fn valid(&self);
    fn invalid(&self);
}

fn main() {}
"""


def api() -> str:
    methods = "".join(f"    /// About {form.name}.\n    {form.signature};\n" for form in FORMS)
    values = "".join(f"    {form.signature.replace('fn ', 'fn v_')};\n" for form in FORMS if not form.returns_stream)
    streams = "".join(f"    {form.signature.replace('fn ', 'fn s_')};\n" for form in FORMS if form.returns_stream)
    return (
        f"{TYPES}\npub mod attributes;\npub mod block;\npub mod existing;\n\n"
        f"#[rpcnet::service(blocking)]\npub trait Users {{\n{methods}}}\n"
        f"#[rpcnet::service]\npub trait Values {{\n{values}}}\n"
        f"#[rpcnet::service]\npub trait Streams {{\n{streams}}}\n{CONTROL}"
    )


def app() -> str:
    text = "use api::*;\n\npub struct Handler;\nimpl Users for Handler {\n"
    for form in FORMS:
        stream = "rpcnet::stream::empty()"
        body = stream if form.returned.startswith("impl") else f"Ok({stream})" if form.returns_stream else "todo!()"
        text += f"    {form.signature} {{ {body} }}\n"
    text += "}\n\npub async fn call(client: UsersClient, blocking: UsersBlockingClient) {\n"
    for form in FORMS:
        stream, items = ("rpcnet::stream::empty()", "Vec::new()") if form.takes_stream else ("", "")
        text += f"    let client_{form.name} = client.{form.name}({stream}).await;\n"
        text += f"    let blocking_{form.name} = blocking.{form.name}({items});\n"
        if form.result in (VALUE, PLAIN):
            text += f"    let _ = client_{form.name}.unwrap().id;\n"
    return f"{text}}}\n{CONTROL_USES}"


def stub(name: str) -> str:
    return f"use api::*;\n\nstruct Stub;\n\nimpl {name} for Stub {{}}\n\nfn main() {{}}\n"


def write(workspace: Path) -> None:
    files = {
        "Cargo.toml": 'workspace = { members = ["api", "app"], resolver = "3" }\n'
        "profile.dev = { debug = false, incremental = false }\n",
        "api/Cargo.toml": 'package = { name = "api", edition = "2024" }\n[dependencies]\n'
        'anyhow = "1"\nasync-trait = "0.1"\n'
        f'rpcnet.path = "{ROOT}/rpcnet"\nserde = {{ version = "1", features = ["derive"] }}\n',
        "api/src/lib.rs": api(),
        "api/src/attributes.rs": ATTRIBUTES,
        "api/src/block.rs": BLOCK,
        "api/src/existing.rs": EXISTING,
        "app/Cargo.toml": 'package = { name = "app", edition = "2024" }\n[dependencies]\n'
        f'anyhow = "1"\napi.path = "../api"\nrpcnet.path = "{ROOT}/rpcnet"\n',
        "app/src/lib.rs": app(),
        "app/examples/Invalid.rs": INVALID,
        **{f"app/examples/{name}.rs": stub(name) for name in ("Values", "Streams", "Watching")},
    }
    for name, text in files.items():
        (workspace / name).parent.mkdir(parents=True, exist_ok=True)
        (workspace / name).write_text(text)
    shutil.copyfile(ROOT / "Cargo.lock", workspace / "Cargo.lock")
