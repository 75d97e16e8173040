//! An rpcnet server replaces a tonic server. The tonic client and the `.proto` files stay as they are:
//! `cargo run -p from-tonic`.
//!
//! `rpcnet import proto/echo.proto --output src/api.rs` has written the trait and the types, and the same command
//! `src/details.rs` for `error_details.proto`. With `--serve`, the program prints the addresses of rpcnet and of gRPC,
//! and keeps serving.

mod api;
mod before;
mod details;
mod echo;
mod tonic_api;

use std::{
    env,
    error::Error,
    io::{Write, stdout},
    net::SocketAddr,
};

use rpcnet::prelude::*;
use rpcnet_grpc::GrpcGateway;
use tonic::transport::{Channel, Endpoint, server::TcpIncoming};
use tonic_types::StatusExt;

use api::example::echo_server::{EchoClient, EchoServer};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[tokio::main]
async fn main() -> Outcome {
    let old = start_tonic()?;
    let (server, gateway) = start_rpcnet(old.clone()).await?;
    match env::args().nth(1).as_deref() {
        None => {
            writeln!(stdout(), "tonic:  {}", call(old).await?)?;
            writeln!(stdout(), "rpcnet: {}", call(channel_to(gateway.local_addr())?).await?)?;
            let client = EchoClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
            let answer = client.echo(api::example::Message { text: "hello".into(), echoed_at: None }).await?;
            Ok(writeln!(stdout(), "without gRPC: {}", answer.text)?)
        }
        Some("--serve") => {
            writeln!(stdout(), "{} {}", server.local_addr(), gateway.local_addr())?;
            std::future::pending().await
        }
        Some(_) => Err("usage: from-tonic [--serve]".into()),
    }
}

fn start_tonic() -> Outcome<Channel> {
    let incoming = TcpIncoming::bind(SocketAddr::from(([127, 0, 0, 1], 0)))?;
    let channel = channel_to(incoming.local_addr()?)?;
    let service = tonic_api::echo_server::EchoServer::new(before::Handler { upstream: channel.clone() });
    tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(service, incoming));
    Ok(channel)
}

async fn start_rpcnet(upstream: Channel) -> Outcome<(Server, GrpcGateway)> {
    let service = EchoServer::new(echo::Handler { upstream });
    let server = Server::builder(ServerConfig::development().build()?).service(service).reflection().start().await?;
    let gateway = GrpcGateway::builder(server.channel(), api::proto()?).start("127.0.0.1:0").await?;
    Ok((server, gateway))
}

fn channel_to(addr: SocketAddr) -> Outcome<Channel> {
    Ok(Endpoint::from_shared(format!("http://{addr}"))?.connect_lazy())
}

/// Calls each method with the existing client, and describes the answers.
async fn call(channel: Channel) -> Outcome<String> {
    let mut client = tonic_api::echo_client::EchoClient::new(channel);
    let message = |text: &str| tonic_api::Message { text: text.into(), echoed_at: None };
    let has_time = client.echo(message("hello")).await?.into_inner().echoed_at.is_some();
    let mut items = client.split(message("two words")).await?.into_inner();
    let mut words = Vec::new();
    while let Some(word) = items.message().await? {
        words.push(word.text);
    }
    let forwarded = client.forward(message("far")).await?.into_inner().text;
    let refusal = client.forward(message("")).await.err().ok_or("an empty message was accepted")?;
    let invalid = client.echo(message("")).await.err().ok_or("an empty message was accepted")?;
    let violations = invalid.get_details_bad_request().ok_or("the status has no `BadRequest`")?.field_violations;
    let violations: Vec<_> = violations.iter().map(|it| format!("`{}` {}", it.field, it.description)).collect();
    Ok(format!("time: {has_time}; {words:?}; {forwarded}; {:?}: {}; {violations:?}", refusal.code(), refusal.message()))
}

#[tokio::test]
async fn the_client_gets_the_same_answers_from_both_servers() -> Outcome {
    let old = start_tonic()?;
    let (_server, gateway) = start_rpcnet(old.clone()).await?;
    assert_eq!(call(channel_to(gateway.local_addr())?).await?, call(old).await?);
    Ok(())
}
