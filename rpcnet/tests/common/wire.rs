//! A client that implements docs/WIRE.md byte by byte, and can violate the protocol. Also a QUIC server without rpcnet.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use rpcnet::Identity;
use s2n_quic::{
    Connection,
    client::Connect,
    provider::{
        limits::Limits,
        packet_interceptor::{Default as Disabled, PacketInterceptor},
        tls::rustls as quic_tls,
    },
    stream::{BidirectionalStream, Error, ReceiveStream, SendStream},
};

pub const CONTROL: u8 = 0x01;
/// The first byte of a lane, which is a stream with many small unary calls.
pub const LANE: u8 = 0x02;
/// The first byte of a stream with one unary call.
pub const LARGE_CALL: u8 = 0x03;
pub const CALL_STREAM: u8 = 0x05;

/// Encodes a hello that permits large messages, and whose only feature is credit.
pub fn hello(version_min: u8, version_max: u8) -> [u8; 24] {
    [b'r', b'p', b'c', b'n', version_min, 0, version_max, 0, 0, 16, 0, 0, 0, 0, 64, 0, 0, 0, 0, 0, 0, 2, 0, 0]
}

/// Encodes a hello with further features. `flags` are the first bytes of their field.
pub fn hello_with(flags: &[u8]) -> [u8; 24] {
    let mut hello = hello(1, 1);
    hello[20..].iter_mut().zip(flags).for_each(|(features, flags)| *features |= flags);
    hello
}

/// Encodes a hello frame that offers or accepts calls in both directions.
pub fn duplex_hello() -> Vec<u8> {
    frame(0x81, &hello_with(&[0x10]))
}

/// A connection after the exchange of hellos.
pub struct RawClient {
    pub connection: Connection,
    pub control: BidirectionalStream,
    /// The client and the control stream of the other direction, if the called side has connected.
    _reverse: Option<(rpcnet::Client, BidirectionalStream)>,
}

/// A stream of the connection.
pub struct RawStream {
    send: SendStream,
    /// The receiving side of the stream. `None` once reading was stopped.
    receive: Option<ReceiveStream>,
}

/// How a stream ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Finished,
    Reset,
    ConnectionLost,
}

/// Returns an s2n-quic client that trusts this identity.
pub fn quic_client(identity: &Identity) -> s2n_quic::Client {
    quic_client_from("127.0.0.1", identity)
}

fn quic_client_from(host: &str, identity: &Identity) -> s2n_quic::Client {
    start_quic_client(host, identity, Limits::new(), Disabled::default())
}

/// Returns a client with custom transport parameters.
pub fn quic_client_with_limits(identity: &Identity, limits: Limits) -> s2n_quic::Client {
    start_quic_client("127.0.0.1", identity, limits, Disabled::default())
}

/// Returns a client whose packets pass through `interceptor`.
pub fn quic_client_with(interceptor: impl PacketInterceptor, identity: &Identity) -> s2n_quic::Client {
    start_quic_client("127.0.0.1", identity, Limits::new(), interceptor)
}

/// Returns a client that sends from `host`.
pub fn start_quic_client(
    host: &str,
    identity: &Identity,
    limits: Limits,
    interceptor: impl PacketInterceptor,
) -> s2n_quic::Client {
    let tls = quic_tls::Client::builder()
        .with_certificate(identity.certificate_pem().as_str())
        .expect("a certificate")
        .with_application_protocols(["rpcnet/1"].into_iter())
        .expect("a protocol")
        .build()
        .expect("a TLS configuration");
    let client = s2n_quic::Client::builder().with_tls(tls).expect("TLS").with_io((host, 0)).expect("a socket");
    let client = client.with_limits(limits).expect("limits");
    let client = client.with_packet_interceptor(interceptor).expect("an interceptor");
    client.start().expect("an endpoint")
}

/// Starts a QUIC server without rpcnet.
pub fn quic_server() -> s2n_quic::Server {
    quic_server_with(Disabled::default())
}

/// Starts a QUIC server without rpcnet, whose packets pass through `interceptor`.
pub fn quic_server_with(interceptor: impl PacketInterceptor) -> s2n_quic::Server {
    let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let tls = quic_tls::Server::builder()
        .with_certificate(pair.cert.pem().as_str(), pair.signing_key.serialize_pem().as_str())
        .expect("a certificate")
        .with_application_protocols(["rpcnet/1"].into_iter())
        .expect("a protocol")
        .build()
        .expect("a TLS configuration");
    let server = s2n_quic::Server::builder().with_tls(tls).expect("TLS").with_io("127.0.0.1:0").expect("a socket");
    server.with_packet_interceptor(interceptor).expect("an interceptor").start().expect("an endpoint")
}

impl RawClient {
    pub async fn connect(addr: SocketAddr, identity: &Identity) -> Self {
        Self::connect_with_flags(addr, identity, &[]).await
    }

    /// Connects with further features in the hello.
    pub async fn connect_with_flags(addr: SocketAddr, identity: &Identity, flags: &[u8]) -> Self {
        Self::greet(quic_client(identity), addr, flags).await
    }

    /// Connects with a hello that offers the protocol versions from `min` to `max`.
    pub async fn connect_with_versions(addr: SocketAddr, identity: &Identity, min: u8, max: u8) -> Self {
        Self::send_hello(quic_client(identity), addr, &hello(min, max)).await.expect("the server's hello")
    }

    /// Connects from the local address `host`.
    pub async fn connect_from(host: &str, addr: SocketAddr, identity: &Identity) -> Self {
        Self::greet(quic_client_from(host, identity), addr, &[]).await
    }

    /// Connects and exchanges hellos.
    pub async fn greet(client: s2n_quic::Client, addr: SocketAddr, flags: &[u8]) -> Self {
        Self::send_hello(client, addr, &hello_with(flags)).await.expect("the server's hello")
    }

    /// Connects, and fails if the server closes the connection instead of answering `hello`.
    pub async fn send_hello(
        client: s2n_quic::Client,
        addr: SocketAddr,
        hello: &[u8],
    ) -> s2n_quic::stream::Result<Self> {
        let mut connection =
            client.connect(Connect::new(addr).with_server_name("localhost")).await.expect("a handshake");
        let mut control = connection.open_bidirectional_stream().await?;
        control.send([&[CONTROL][..], &frame(0x81, hello)].concat().into()).await?;
        assert!(control.receive().await?.is_some());
        Ok(Self { connection, control, _reverse: None })
    }

    /// Lets `called` connect to a server without rpcnet, which then calls it.
    pub async fn accept(called: &rpcnet::Server) -> Self {
        let mut server = quic_server();
        let config = super::network::client().build().expect("a valid configuration");
        let (client, (mut connection, first)) =
            tokio::join!(called.connect(server.local_addr().expect("bound"), config), async {
                let mut connection = server.accept().await.expect("a client");
                let mut first = connection.accept_bidirectional_stream().await.expect("open").expect("a stream");
                first.send(duplex_hello().into()).await.expect("sent");
                (connection, first)
            });
        let mut control = connection.open_bidirectional_stream().await.expect("a stream");
        control.send([&[CONTROL][..], &duplex_hello()].concat().into()).await.expect("sent");
        assert!(control.receive().await.expect("the client's hello").is_some());
        Self { connection, control, _reverse: Some((client.expect("a connection"), first)) }
    }

    pub async fn open(&mut self, kind: u8, bytes: &[u8]) -> RawStream {
        let stream = self.connection.open_bidirectional_stream().await.expect("a stream");
        let (receive, send) = stream.split();
        let mut stream = RawStream { send, receive: Some(receive) };
        stream.send(&[&[kind][..], bytes].concat()).await;
        stream
    }
}

impl RawStream {
    pub async fn send(&mut self, bytes: &[u8]) {
        self.send.send(Bytes::copy_from_slice(bytes)).await.expect("sent");
    }

    pub fn reset(&mut self) {
        self.send.reset(1_u32.into()).expect("it is open");
    }

    pub fn finish(&mut self) {
        self.send.finish().expect("it is open");
    }

    /// Waits until the server has stopped reading the stream.
    pub async fn until_stopped(&mut self) {
        // The server skips frames of unknown types.
        let sending = async {
            while self.send.send(Bytes::from_static(&[0x7f, 0, 0, 0])).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(super::TEST_TIMEOUT, sending).await.expect("in time");
    }

    /// Asks the server to stop sending.
    pub fn stop_reading(&mut self) {
        self.receive.take().expect("it was read").stop_sending(1_u32.into()).expect("it is open");
    }

    /// Returns the next data. Panics if there is none in time.
    pub async fn read(&mut self) -> Bytes {
        let receive = self.receive.as_mut().expect("it is read");
        let answer = tokio::time::timeout(super::TEST_TIMEOUT, receive.receive()).await;
        answer.expect("in time").expect("no failure").expect("a response")
    }

    /// Returns all remaining data, and how the stream ends.
    pub async fn read_to_end(&mut self) -> (Vec<u8>, End) {
        let receive = self.receive.as_mut().expect("it is read");
        let mut all = Vec::new();
        loop {
            match tokio::time::timeout(super::TEST_TIMEOUT, receive.receive()).await.expect("in time") {
                Ok(Some(bytes)) => all.extend(bytes),
                Ok(None) => return (all, End::Finished),
                Err(Error::StreamReset { .. }) => return (all, End::Reset),
                Err(_) => return (all, End::ConnectionLost),
            }
        }
    }
}

pub fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = ((payload.len() as u32) << 8 | u32::from(kind)).to_le_bytes().to_vec();
    frame.extend(payload);
    frame
}

/// Encodes a message of a call that has its own stream. The message must fit into one frame.
pub fn message(bytes: &[u8]) -> Vec<u8> {
    frame(0xa1, bytes)
}

/// Encodes a request without a deadline. On a lane, the request includes the message.
pub fn request(method: &str, call_id: u32, message: &[u8]) -> Vec<u8> {
    request_with_flags(method, call_id, 0, message)
}

/// Encodes a request with metadata and without a message.
pub fn request_with_metadata(method: &str, call_id: u32, metadata: &[u8]) -> Vec<u8> {
    let length = metadata.len() as u16;
    let fields = [&(length + 3).to_le_bytes()[..], &[1], &length.to_le_bytes(), metadata].concat();
    request_with_flags(method, call_id, 1, &fields)
}

/// Encodes a request whose head has the given flags. `rest` contains the optional fields and the message.
pub fn request_with_flags(method: &str, call_id: u32, flags: u8, rest: &[u8]) -> Vec<u8> {
    let mut payload = call_id.to_le_bytes().to_vec();
    payload.extend(0_u32.to_le_bytes());
    payload.extend(method_id(method).to_le_bytes());
    payload.push(flags);
    payload.extend(rest);
    frame(0x90, &payload)
}

/// Returns the id of a method, which is the 64-bit FNV-1a hash of its name.
fn method_id(method: &str) -> u64 {
    let hash = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    method.bytes().fold(0xcbf2_9ce4_8422_2325, hash)
}
