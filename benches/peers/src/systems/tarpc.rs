//! tarpc with bincode in length-delimited frames over TLS, like in its TLS example.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use futures::StreamExt;
use tarpc::serde_transport;
use tarpc::server::{BaseChannel, Channel};
use tarpc::tokio_serde::formats::Bincode;
use tarpc::tokio_util::codec::Framed;
use tarpc::tokio_util::codec::length_delimited::LengthDelimitedCodec;
use tarpc::{client, context, server};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Caller, Setup, System, tls};
use crate::cli::Work;
use crate::message::{Message, compute, payload};
use crate::records::{Document, Embedding, Orders};
use crate::service::{self, Page, Query};

/// The service definition for tarpc.
#[tarpc::service]
pub(crate) trait Echo {
    async fn echo(message: Message) -> Message;
    async fn compute(micros: u64) -> u64;
    async fn upload(message: Message) -> u64;
    async fn download(bytes: u64) -> Message;
    async fn orders(orders: Orders) -> Orders;
    async fn document(document: Document) -> Document;
    async fn embedding(embedding: Embedding) -> Embedding;
    async fn find(query: Query) -> Page;
}

/// tarpc 0.38 over tokio-rustls.
pub(crate) struct Tarpc;

impl System for Tarpc {
    type Client = EchoClient;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        let spawns = matches!(setup.work, Work::Compute | Work::Find);
        tls::listen(setup, move |socket| serve_connection(socket, spawns)).await
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<EchoClient> {
        let stream = tls::connect(server, setup).await?;
        let transport = serde_transport::new(framed(stream), Bincode::default());
        let mut config = client::Config::default();
        config.max_in_flight_requests = CALLS_MAX;
        config.pending_request_buffer = CALLS_MAX;
        Ok(EchoClient::new(config, transport).spawn())
    }
}

impl Caller for EchoClient {
    async fn echo(&mut self, message: Message) -> Result<Message> {
        Ok(Self::echo(self, context::current(), message).await?)
    }

    async fn compute(&mut self, micros: u64) -> Result<()> {
        let answer = Self::compute(self, context::current(), micros).await?;
        ensure!(answer == micros, "response to another call");
        Ok(())
    }

    async fn upload(&mut self, message: Message) -> Result<u64> {
        Ok(Self::upload(self, context::current(), message).await?)
    }

    async fn download(&mut self, bytes: u64) -> Result<Message> {
        Ok(Self::download(self, context::current(), bytes).await?)
    }

    async fn orders(&mut self, orders: Orders) -> Result<Orders> {
        Ok(Self::orders(self, context::current(), orders).await?)
    }

    async fn document(&mut self, document: Document) -> Result<Document> {
        Ok(Self::document(self, context::current(), document).await?)
    }

    async fn embedding(&mut self, embedding: Embedding) -> Result<Embedding> {
        Ok(Self::embedding(self, context::current(), embedding).await?)
    }

    async fn find(&mut self, query: Query) -> Result<Page> {
        Ok(Self::find(self, context::current(), query).await?)
    }
}

/// Handles the requests of a connection. Handlers that compute or wait are spawned, like in tarpc's examples.
/// Echo handlers run on the task of the connection, which increases the throughput by up to 20%. At most
/// `HANDLERS_POLLED_MAX` of them run concurrently. Without this limit, the p99 latency with 512 calls in flight is 15
/// ms, compared to 3 ms with the limit or with spawned handlers.
async fn serve_connection(stream: tls::ServerSocket, spawns: bool) {
    let transport = serde_transport::new(framed(stream), Bincode::default());
    let config = server::Config { pending_response_buffer: CALLS_MAX };
    let requests = BaseChannel::new(config, transport).execute(Handler.serve());
    if spawns {
        requests
            .for_each(|request| async {
                tokio::spawn(request);
            })
            .await;
    } else {
        requests.for_each_concurrent(HANDLERS_POLLED_MAX, |request| request).await;
    }
}

/// Creates a transport with a larger write buffer and maximum frame size than the defaults.
fn framed<S: AsyncRead + AsyncWrite>(stream: S) -> Framed<S, LengthDelimitedCodec> {
    let mut framed = LengthDelimitedCodec::builder().max_frame_length(FRAME_BYTES_MAX).new_framed(stream);
    framed.set_backpressure_boundary(WRITE_BUFFER_BYTES);
    framed
}

#[derive(Clone)]
struct Handler;

impl Echo for Handler {
    async fn echo(self, _: context::Context, message: Message) -> Message {
        message
    }

    async fn compute(self, _: context::Context, micros: u64) -> u64 {
        compute(micros);
        micros
    }

    async fn upload(self, _: context::Context, message: Message) -> u64 {
        message.payload.len() as u64
    }

    async fn download(self, _: context::Context, bytes: u64) -> Message {
        Message { id: 0, payload: payload(bytes) }
    }

    async fn orders(self, _: context::Context, orders: Orders) -> Orders {
        orders
    }

    async fn document(self, _: context::Context, document: Document) -> Document {
        document
    }

    async fn embedding(self, _: context::Context, embedding: Embedding) -> Embedding {
        embedding
    }

    async fn find(self, _: context::Context, query: Query) -> Page {
        service::find(query).await
    }
}

// The maximum number of calls in flight, and of buffered calls on each side. tarpc's defaults are 1,000 and 100.
const CALLS_MAX: usize = 8_192;
const HANDLERS_POLLED_MAX: usize = 64;
const FRAME_BYTES_MAX: usize = 64 << 20;
// The size at which tokio-util flushes the write buffer. The default of 8 KiB would split a message of 16 KiB.
const WRITE_BUFFER_BYTES: usize = 128 << 10;
