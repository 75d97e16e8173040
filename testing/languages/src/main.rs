//! Serves the types and faults that clients in other languages are tested with. The README describes its output.

mod arrays;
mod behaviour;
mod gateway;
mod libraries;
mod login;
mod patterns;
mod plain;
mod relay;
mod values;

use std::{
    env,
    error::Error,
    fs,
    io::{self, Write},
};

use rpcnet::{Identity, prelude::*};
use rpcnet_cluster::{ClusterClient, DialInWorkers};

use crate::{
    arrays::{ArraysServer, Echo},
    behaviour::{BehaviourServer, CallbackServer, Faults, Shouter},
    patterns::{Mirror, PatternsServer},
    plain::LampServer,
    relay::Relay,
    values::{Random, ValuesServer},
};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[tokio::main]
async fn main() -> Outcome {
    if env::args().nth(1).as_deref() == Some("login") {
        return login::serve().await;
    }
    let directory = tempfile::tempdir()?;
    let (ca, socket) = (directory.path().join("ca.pem"), directory.path().join("socket"));
    let identity = Identity::self_signed(["localhost", "127.0.0.1"])?;
    fs::write(&ca, identity.certificate_pem())?;
    let config = ServerConfig::builder()
        .with_bind_addr("127.0.0.1:0")
        .with_identity(identity)
        .with_io_threads(1)
        .with_tcp_fallback(true)
        .with_plaintext_websocket("127.0.0.1:0")
        .with_allowed_origins(env::var("ORIGIN"))
        .with_calls_to_clients(true);
    let config = if cfg!(unix) { config.with_unix_socket(&socket) } else { config };

    let (relay, workers) = (Relay::default(), DialInWorkers::new(|worker| Ok(worker.tags.clone())));
    let server = Server::builder(config.build()?).service(workers.service());
    let cluster = ClusterClient::new(workers, ClientConfig::development().build()?);
    let server = match env::args().nth(1).as_deref() {
        None => server
            .service(PatternsServer::new(Mirror))
            .service(BehaviourServer::new(Faults::new(relay.clone(), cluster)))
            .service(CallbackServer::new(Shouter)),
        Some("values") => server.service(ValuesServer::new(Random)),
        Some("arrays") => server.service(ArraysServer::new(Echo)),
        Some("plain") => server.service(LampServer::new(())),
        Some(_) => return Err("usage: languages [values | arrays | plain | login]".into()),
    };
    let server = server.reflection().start().await?;

    let (secure, plain) = (server.local_addr(), server.plaintext_websocket_addr().ok_or("no WebSocket listener")?);
    let gateway = gateway::start(secure).await?;
    let grpc = gateway::start_grpc(secure).await?;
    let mut targets = serde_json::json!({
        "tcp": format!("tcp://{secure}"),
        "wss": format!("wss://{secure}"),
        "ws": format!("ws://{plain}"),
        "unix": format!("unix:{}", socket.display()),
        "fragile_tcp": format!("tcp://{}", relay.listen(secure).await?),
        "fragile_ws": format!("ws://{}", relay.listen(plain).await?),
        "http": format!("http://{}", gateway.local_addr()),
        "ca": ca,
    });
    if let Some(grpc) = &grpc {
        targets["grpc"] = grpc.local_addr().to_string().into();
    }
    writeln!(io::stdout(), "{targets}")?;
    tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await??;
    Ok(())
}
