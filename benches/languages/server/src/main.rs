//! Serves one handler with rpcnet and with tonic, and prints both addresses.

mod echo;
mod grpc;

use std::{
    error::Error,
    io::{Write, stdout},
};

use rpcnet::prelude::*;
use tokio::net::TcpListener;

use echo::{EchoServer, Handler};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let config = ServerConfig::development().with_tcp_fallback(true).build()?;
    let server = Server::builder(config).service(EchoServer::new(Handler)).reflection().start().await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    writeln!(stdout(), "{} {}", server.local_addr(), listener.local_addr()?)?;
    Ok(tokio::spawn(grpc::serve(Handler, listener)).await??)
}
