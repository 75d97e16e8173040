//! One handler that tonic and rpcnet serve side by side, so that its clients can move one at a time:
//! `cargo run -p from-tonic`.
//!
//! With `--serve`, it prints the addresses of rpcnet and of gRPC, and keeps serving.

mod echo;
mod grpc;

use std::{
    env,
    error::Error,
    io::{Write, stdout},
    net::SocketAddr,
};

use bytes::Bytes;
use rpcnet::prelude::*;
use tokio::net::TcpListener;

use echo::{EchoClient, EchoServer, Handler};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let config = ServerConfig::development().with_tcp_fallback(true).build()?;
    let server = Server::builder(config).service(EchoServer::new(Handler)).reflection().start().await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (rpcnet_addr, grpc_addr) = (server.local_addr(), listener.local_addr()?);
    let grpc_server = tokio::spawn(grpc::serve(Handler, listener));

    match env::args().nth(1).as_deref() {
        None => call_both(rpcnet_addr, grpc_addr).await,
        Some("--serve") => {
            writeln!(stdout(), "{rpcnet_addr} {grpc_addr}")?;
            Ok(grpc_server.await??)
        }
        Some(_) => Err("usage: from-tonic [--serve]".into()),
    }
}

async fn call_both(rpcnet_addr: SocketAddr, grpc_addr: SocketAddr) -> Result<(), Box<dyn Error>> {
    let mut old = grpc::EchoClient::connect(format!("http://{grpc_addr}")).await?;
    let answer = old.echo(grpc::Message { data: "hello".into() }).await?.into_inner().data;
    let refusal = old.echo(grpc::Message::default()).await.err().ok_or("an empty message was accepted")?;
    writeln!(stdout(), "gRPC:   {answer:?}; {:?}: {}", refusal.code(), refusal.message())?;

    let new = EchoClient::connect(rpcnet_addr, ClientConfig::development().build()?).await?;
    let answer = new.echo("hello".into()).await?;
    let refusal = new.echo(Bytes::new()).await.err().ok_or("an empty message was accepted")?;
    Ok(writeln!(stdout(), "rpcnet: {answer:?}; {refusal}")?)
}
