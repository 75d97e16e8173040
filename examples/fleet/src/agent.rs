//! An agent. It has no port, so it can run behind a NAT.

use std::net::Ipv4Addr;

use bytes::Bytes;
use rcgen::KeyPair;
use rpcnet::{HandlerError, prelude::*, streaming::ByteStream};
use rpcnet_cluster::DialIn;
use tokio::{io::copy_bidirectional, net::TcpStream};

use crate::api::{Agent, AgentServer, CONTROL, ControlClient};

/// Exchanges a token for a certificate, and returns a configuration with it. The private key stays with the agent.
pub async fn enrol(target: &str, ca_cert: String, token: String) -> anyhow::Result<ClientConfig> {
    let key = KeyPair::generate()?;
    let control = ControlClient::connect(target, crate::client_config(ca_cert.clone()).build()?).await?;
    let certificate = control.enrol(token, key.public_key_pem()).await?;
    Ok(crate::client_config(ca_cert).with_cert_and_key(certificate, key.serialize_pem()).build()?)
}

/// Dials in, and reports an event on the same connection. The agent serves until the server is dropped.
pub async fn start(name: &'static str, target: &str, config: ClientConfig) -> anyhow::Result<Server> {
    let server = Server::builder(ServerConfig::without_port().build()?).trusted_directors([CONTROL]);
    let server = server.service(AgentServer::new(Machine { name })).start().await?;
    let replicas = DialIn::new(name, config).with_director(target).start(&server)?.channel();
    replicas.ready().await?;
    ControlClient::new(replicas).report("started".into()).await?;
    Ok(server)
}

struct Machine {
    name: &'static str,
}

impl Agent for Machine {
    async fn run(&self, _agent: String, command: String) -> Result<String, HandlerError> {
        let call = Context::current();
        let user = call.as_ref().and_then(Context::user_id).unwrap_or("nobody");
        match command.as_str() {
            "whoami" => Ok(format!("{user}@{}", self.name)),
            _ => Err(HandlerError::not_found(format!("unknown command `{command}`"))),
        }
    }

    async fn tunnel(
        &self,
        _agent: String,
        port: u16,
        input: Streaming<Bytes>,
    ) -> impl Stream<Item = Result<Bytes, HandlerError>> {
        ByteStream::serve(input, async move |mut tunnel| {
            let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
            copy_bidirectional(&mut tunnel, &mut socket).await?;
            Ok(())
        })
    }
}
