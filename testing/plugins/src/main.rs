//! A plugin that misbehaves on request.
//!
//! | argument | behaviour |
//! |---|---|
//! | `chatty` | prints a line before it serves |
//! | `stubborn` | does not exit after its host has gone |
//! | `host` | starts a plugin, says so, and waits |
//! | `read` | only reads its input |

mod service;

use std::{
    env,
    error::Error,
    future::pending,
    io::{self, Write},
    process::{self, Command},
};

use rpcnet::{ClientConfig, Context, Server, ServerConfig, Target};
use service::{HostClient, Plugin, PluginClient, PluginServer};
use tokio::sync::Notify;

static PANIC: Notify = Notify::const_new();

struct Handler;

impl Plugin for Handler {
    async fn echo(&self, text: String) -> String {
        text
    }

    async fn ask_host(&self) -> Option<String> {
        HostClient::new(Context::current()?.caller()?).name().await.ok()
    }

    async fn print(&self, text: String) {
        io::stdout().write_all(text.as_bytes()).expect("an open pipe");
    }

    async fn exit(&self, code: i32, leaves_child: bool) {
        if leaves_child {
            #[expect(clippy::zombie_processes, reason = "it must outlive this process")]
            Command::new(env::current_exe().expect("a path")).arg("read").spawn().expect("a process");
        }
        process::exit(code)
    }

    async fn freeze(&self) {
        std::mem::forget(io::stdout().lock());
    }

    async fn panic_in_main(&self) {
        PANIC.notify_one();
        pending().await
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mode = env::args().nth(1).unwrap_or_default();
    match &*mode {
        "chatty" => println!("starting"),
        "host" => return host().await,
        "read" => return Ok(io::copy(&mut io::stdin(), &mut io::sink()).map(drop)?),
        _ => {}
    }
    let config = ServerConfig::without_tls().with_calls_to_clients(true).build()?;
    let server = Server::builder(config).service(PluginServer::new(Handler)).start().await?;
    tokio::select! {
        served = server.serve_stdio() => served?,
        () = PANIC.notified() => panic!("as requested"),
    }
    eprintln!("the host has gone");
    if mode == "stubborn" {
        pending::<()>().await;
    }
    Ok(())
}

async fn host() -> Result<(), Box<dyn Error>> {
    let plugin = Target::plugin(Command::new(env::current_exe()?));
    let _plugin = PluginClient::connect(plugin, ClientConfig::without_tls().build()?).await?;
    println!("started");
    pending().await
}
