//! rpcnet as a replacement for tonic's server.

use std::net::SocketAddr;

use anyhow::Result;
use rpcnet::Server;
use rpcnet_grpc::{GrpcGateway, Proto};

use super::rpcnet::{EchoServer, Handler, server_config};
use super::{OverQuic, Setup, System, Tonic};

/// The client of [`Tonic`], and an rpcnet server behind its gRPC gateway.
pub(crate) struct RpcnetGrpc;

impl System for RpcnetGrpc {
    type Client = <Tonic as System>::Client;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        let config = server_config::<OverQuic<0>>(setup)?.build()?;
        let server = Server::builder(config.clone()).service(EchoServer::new(Handler)).start().await?;
        let proto = Proto::parse(include_str!("../../proto/gateway.proto"))?;
        let gateway = GrpcGateway::builder(server.channel(), proto).with_tls(config).start(setup.local).await?;
        let address = gateway.local_addr();
        // Both run until the process ends.
        std::mem::forget((server, gateway));
        Ok(address)
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<Self::Client> {
        Tonic::connect(server, setup).await
    }
}
