//! Streams of s2n-quic without a framework. They show the cost of encryption, packets and loopback.
//!
//! Only the payload is sent, without frames or serialization. A framework on top of this library cannot have a higher
//! throughput.

use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Error, Result, ensure};
use bytes::Bytes;
use futures::Stream;
use futures::stream::{self, BoxStream, StreamExt};
use s2n_quic::client::Connect;
use s2n_quic::connection::{Connection, Handle};
use s2n_quic::provider::io::tokio::Provider as Io;
use s2n_quic::provider::limits::Limits;
use s2n_quic::provider::tls::rustls;
use s2n_quic::stream::{BidirectionalStream, ReceiveStream, SendStream};
use s2n_quic::{Client, Server};

use super::lane::Lane;
use super::quic_service::{Frames, answer_queries, send_tokens};
use super::{Caller, Setup, System};
use crate::certificates::SERVER_NAME;
use crate::cli::Work;
use crate::message::{Message, number, payload};
use crate::service::{Pace, Page, Query, Token};

/// s2n-quic 1.91 with rustls, and with the same windows, buffers and packet sizes as rpcnet.
pub(crate) struct Quic;

impl System for Quic {
    type Client = QuicClient;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        let files = &setup.certificates;
        let tls = rustls::Server::builder().with_certificate(files.certificate.as_path(), files.key.as_path());
        let tls = tls.and_then(rustls::server::Builder::build).map_err(Error::from_boxed)?;
        let mut server = Server::builder().with_tls(tls)?.with_io(io(setup)?)?.with_limits(limits()?)?.start()?;
        let address = server.local_addr()?;
        let (work, flows) = (setup.work, setup.max_payload_bytes.is_some());
        tokio::spawn(async move {
            while let Some(connection) = server.accept().await {
                tokio::spawn(answer_all(connection, work, flows));
            }
        });
        Ok(address)
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<QuicClient> {
        let tls = rustls::Client::builder().with_certificate(setup.certificates.authority.as_path());
        let tls = tls.and_then(rustls::client::Builder::build).map_err(Error::from_boxed)?;
        let client = Client::builder().with_tls(tls)?.with_io(io(setup)?)?.with_limits(limits()?)?.start()?;
        let mut connection = client.connect(Connect::new(server).with_server_name(SERVER_NAME)).await?;
        let lane = Lane::over(connection.open_bidirectional_stream().await?);
        Ok(QuicClient { handle: connection.handle(), lane, _connection: Arc::new(connection) })
    }
}

/// A connection. Small echo calls share one stream, and every other call has its own stream.
#[derive(Clone)]
pub(crate) struct QuicClient {
    handle: Handle,
    lane: Lane,
    _connection: Arc<Connection>,
}

impl QuicClient {
    /// Sends a request and returns the stream of the response.
    async fn call(&mut self, request: Bytes) -> Result<ReceiveStream> {
        let (answer, mut send) = self.handle.open_bidirectional_stream().await?.split();
        send.send(request).await?;
        send.finish()?;
        Ok(answer)
    }
}

impl Caller for QuicClient {
    async fn echo(&mut self, message: Message) -> Result<Message> {
        if message.payload.len() <= LANE_PAYLOAD_BYTES_MAX {
            let payload = self.lane.echo(&message.payload).await?;
            return Ok(Message { id: message.id, payload });
        }
        // Copies the payload into one buffer, like a framework does.
        let mut answer = self.call(message.payload.clone()).await?;
        let mut echoed = Vec::with_capacity(message.payload.len());
        while let Some(part) = answer.receive().await? {
            echoed.extend_from_slice(&part);
        }
        Ok(Message { id: message.id, payload: echoed.into() })
    }

    async fn compute(&mut self, _: u64) -> Result<()> {
        anyhow::bail!("CPU-bound handlers are not supported")
    }

    async fn upload(&mut self, message: Message) -> Result<u64> {
        let mut answer = self.call(message.payload).await?;
        read_number(&mut answer).await
    }

    async fn download(&mut self, bytes: u64) -> Result<Message> {
        let mut answer = self.call(number(bytes)).await?;
        let mut whole = Vec::with_capacity(usize::try_from(bytes)?);
        while let Some(part) = answer.receive().await? {
            whole.extend_from_slice(&part);
        }
        Ok(Message { id: 0, payload: whole.into() })
    }

    async fn find(&mut self, query: Query) -> Result<Page> {
        let page = self.lane.echo(&bincode::serialize(&query)?.into()).await?;
        Ok(bincode::deserialize(&page)?)
    }

    async fn tokens(&mut self, pace: Pace) -> Result<BoxStream<'static, Result<Token>>> {
        let frames = Frames::new(self.call(number(pace.pause_ms)).await?);
        let next = |mut frames: Frames| async move { Ok(frames.next().await?.map(|(_, token)| (token, frames))) };
        Ok(stream::try_unfold(frames, next).boxed())
    }

    /// Reads the response as items of `bytes` bytes each.
    async fn items(&mut self, bytes: u64) -> Result<impl Stream<Item = Result<Message>> + Send> {
        let answer = self.call(number(bytes)).await?;
        let length = usize::try_from(bytes)?;
        ensure!((1..=ITEM.len()).contains(&length), "items must have 1 to {} bytes", ITEM.len());
        let item = Bytes::from_static(&ITEM[..length]);
        Ok(stream::unfold((answer, 0, 0), move |(mut answer, mut arrived, id)| {
            let item = item.clone();
            async move {
                while arrived < length {
                    match answer.receive().await {
                        Ok(Some(part)) => arrived += part.len(),
                        Ok(None) => return None,
                        Err(error) => return Some((Err(error.into()), (answer, arrived, id))),
                    }
                }
                Some((Ok(Message { id, payload: item }), (answer, arrived - length, id + 1)))
            }
        }))
    }
}

/// Handles all streams of a connection. Requests do not contain the kind of call, so the stream determines it. Without
/// background traffic (`flows`), all streams carry measured calls. With background traffic, the measured calls share
/// the first stream, and the background traffic uses all others.
async fn answer_all(mut connection: Connection, work: Work, flows: bool) -> Result<()> {
    let mut is_lane = true;
    while let Some(stream) = connection.accept_bidirectional_stream().await? {
        let work = (mem::take(&mut is_lane) || !flows).then_some(work);
        tokio::spawn(async move {
            // Ignores errors, which occur when a caller stops reading an endless stream.
            let _ = match work {
                Some(work) => answer(stream, work).await,
                None => answer_flow(stream).await,
            };
        });
    }
    Ok(())
}

/// Handles a download or an upload. A request of 8 bytes is a download, and contains the length of the response. Any
/// other request is an upload, and the response contains its length.
async fn answer_flow(stream: BidirectionalStream) -> Result<()> {
    let (mut request, mut answer) = stream.split();
    let first = request.receive().await?.context("an empty stream")?;
    match <[u8; 8]>::try_from(&first[..]) {
        Ok(bytes) => answer.send(payload(u64::from_le_bytes(bytes))).await?,
        Err(_) => answer.send(number(first.len() as u64 + count(&mut request).await?)).await?,
    }
    Ok(answer.finish()?)
}

async fn count(stream: &mut ReceiveStream) -> Result<u64> {
    let mut bytes = 0;
    while let Some(part) = stream.receive().await? {
        bytes += part.len() as u64;
    }
    Ok(bytes)
}

async fn answer(stream: BidirectionalStream, work: Work) -> Result<()> {
    let (mut request, mut answer) = stream.split();
    match work {
        Work::Upload => answer.send(number(count(&mut request).await?)).await?,
        Work::Download => {
            let bytes = read_number(&mut request).await?;
            answer.send(payload(bytes)).await?;
        }
        Work::Items => {
            read_number(&mut request).await?;
            let chunk = payload(CHUNK_BYTES);
            loop {
                answer.send(chunk.clone()).await?;
            }
        }
        Work::Find => return answer_queries(Frames::new(request), answer).await,
        Work::Tokens => send_tokens(Pace { pause_ms: read_number(&mut request).await? }, &mut answer).await?,
        _ => echo(&mut request, &mut answer).await?,
    }
    Ok(answer.finish()?)
}

/// Echoes all bytes as they arrive.
async fn echo(request: &mut ReceiveStream, answer: &mut SendStream) -> Result<()> {
    let mut parts: [Bytes; PARTS_AT_ONCE] = Default::default();
    loop {
        let (count, is_open) = request.receive_vectored(&mut parts).await?;
        answer.send_vectored(&mut parts[..count]).await?;
        if !is_open {
            return Ok(());
        }
    }
}

async fn read_number(stream: &mut ReceiveStream) -> Result<u64> {
    let bytes = stream.receive().await?.context("expected a length, but the stream has ended")?;
    Ok(u64::from_le_bytes(bytes[..].try_into()?))
}

fn io(setup: &Setup) -> Result<Io> {
    Ok(Io::builder()
        .with_recv_buffer_size(RECEIVE_BUFFER_BYTES)?
        .with_receive_address(setup.local)?
        .with_max_mtu(setup.mtu.unwrap_or(if setup.local.ip().is_loopback() { LOOPBACK_MTU } else { ETHERNET_MTU }))?
        .with_internal_send_buffer_size(SEND_RING_BYTES)?
        .build()?)
}

fn limits() -> Result<Limits> {
    Ok(Limits::new().with_data_window(CONNECTION_WINDOW_BYTES)?.with_max_send_buffer_size(SEND_BUFFER_BYTES)?)
}

static ITEM: [u8; 64] = [0xa5; 64];
const PARTS_AT_ONCE: usize = 32;
// The maximum payload size of echo calls that share a stream. rpcnet has the same limit.
const LANE_PAYLOAD_BYTES_MAX: usize = 64 << 10;
const CHUNK_BYTES: u64 = 16 << 10;
const LOOPBACK_MTU: u16 = 9_000;
const ETHERNET_MTU: u16 = 1_500;
const SEND_RING_BYTES: usize = 1 << 20;
const RECEIVE_BUFFER_BYTES: usize = 4 << 20;
const CONNECTION_WINDOW_BYTES: u64 = 64 << 20;
const SEND_BUFFER_BYTES: u32 = 1 << 20;
