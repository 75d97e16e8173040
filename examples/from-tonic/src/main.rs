//! An rpcnet server replaces a tonic server. The tonic client and its `.proto` file stay as they are:
//! `cargo run -p from-tonic`.
//!
//! With `--serve`, it prints the addresses of rpcnet and of gRPC, and keeps serving.

mod echo;
mod tonic_client;

use std::{
    env,
    error::Error,
    io::{Write, stdout},
    net::SocketAddr,
};

use rpcnet::prelude::*;
use rpcnet_grpc::{GrpcGateway, Proto};

use echo::{EchoClient, EchoServer, Handler, Message};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let config = ServerConfig::development().build()?;
    let server = Server::builder(config).service(EchoServer::new(Handler)).reflection().start().await?;
    let proto = Proto::parse(include_str!("../echo.proto"))?;
    let gateway = GrpcGateway::builder(server.channel(), proto).start("127.0.0.1:0").await?;

    let (rpcnet_addr, grpc_addr) = (server.local_addr(), gateway.local_addr());
    match env::args().nth(1).as_deref() {
        None => call_both(rpcnet_addr, grpc_addr).await,
        Some("--serve") => {
            writeln!(stdout(), "{rpcnet_addr} {grpc_addr}")?;
            std::future::pending().await
        }
        Some(_) => Err("usage: from-tonic [--serve]".into()),
    }
}

async fn call_both(rpcnet_addr: SocketAddr, grpc_addr: SocketAddr) -> Result<(), Box<dyn Error>> {
    let mut old = tonic_client::EchoClient::connect(format!("http://{grpc_addr}")).await?;
    let answer = old.echo(tonic_client::Message { data: "hello".into() }).await?.into_inner().data;
    let refusal = old.echo(tonic_client::Message::default()).await.err().ok_or("an empty message was accepted")?;
    writeln!(stdout(), "gRPC:   {answer:?}; {:?}: {}", refusal.code(), refusal.message())?;

    let new = EchoClient::connect(rpcnet_addr, ClientConfig::development().build()?).await?;
    let answer = new.echo(Message { data: "hello".into() }).await?.data;
    let refusal = new.echo(Message::default()).await.err().ok_or("an empty message was accepted")?;
    Ok(writeln!(stdout(), "rpcnet: {answer:?}; {refusal}")?)
}
