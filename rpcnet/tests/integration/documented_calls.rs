//! The example calls in docs/WIRE.md.

use rpcnet::{Identity, prelude::*, stream};
use s2n_quic::{client::Connect, stream::BidirectionalStream};
use tokio::time::timeout;

use crate::common::{TEST_TIMEOUT, wire::quic_client};

#[rpcnet::service]
trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}

#[rpcnet::service]
trait Clock {
    async fn ticks(&self) -> Result<impl Stream<Item = Result<u32, String>>, String>;
}

struct Services;

impl Greeting for Services {
    async fn greet(&self, name: String) -> Result<String, String> {
        Ok(format!("Hello, {name}!"))
    }
}

impl Clock for Services {
    async fn ticks(&self) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        Ok(stream::iter([Ok(1), Ok(2)]))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_responds_to_the_documented_requests_as_documented() {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let server = Server::builder(config.build().expect("a valid configuration"))
        .service(GreetingServer::new(Services))
        .service(ClockServer::new(Services))
        .start()
        .await
        .expect("a free port");
    let client = quic_client(&identity);
    let connect = Connect::new(server.local_addr()).with_server_name("localhost");
    let mut connection = client.connect(connect).await.expect("a handshake");
    // The streams stay open, because the end of the control stream would end the connection.
    let mut streams = Vec::new();
    for [sent, expected] in documented_streams() {
        let mut stream = connection.open_bidirectional_stream().await.expect("a stream");
        stream.send(sent.into()).await.expect("sent");
        assert_eq!(read(&mut stream, expected.len()).await, expected, "stream {}", streams.len());
        streams.push(stream);
    }
    assert_eq!(streams.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn director_sends_outlooks_on_request() {
    const LOAD_REPORTS: u8 = 0x01;
    const FEATURES_OFFSET: usize = 25;
    const OUTLOOKS: u8 = 0x80;
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let director = Server::builder(config.build().expect("a valid configuration"))
        .service(GreetingServer::forward(InProcess::new(ClockServer::new(Services))))
        .start()
        .await
        .expect("a free port");
    let client = quic_client(&identity);
    let streams = documented_streams();
    let [client_hello, server_hello] = &streams[0];
    let greet = async |features: u8| {
        let connect = Connect::new(director.local_addr()).with_server_name("localhost");
        let mut connection = client.connect(connect).await.expect("a handshake");
        let mut control = connection.open_bidirectional_stream().await.expect("a stream");
        let mut hello = client_hello.clone();
        hello[FEATURES_OFFSET] |= features;
        control.send(hello.into()).await.expect("sent");
        (connection, control)
    };

    let (_connection, mut control) = greet(LOAD_REPORTS | OUTLOOKS).await;
    let stalled = bytes_of("", "09 0b 00 00 | 01 00 | 99 ff c5 e4 02 d6 fb eb | 02");
    assert_eq!(read(&mut control, server_hello.len() + stalled.len()).await[server_hello.len()..], stalled);

    let (mut connection, mut control) = greet(LOAD_REPORTS).await;
    assert_eq!(&read(&mut control, server_hello.len()).await, server_hello);
    let mut lane = connection.open_bidirectional_stream().await.expect("a stream");
    lane.send(streams[1][0].clone().into()).await.expect("sent");
    assert_eq!(read(&mut lane, 16).await[8..16], bytes_of("", "10 | 01 | 04 00 | 0a 01 00 01"));
}

/// Reads at least `bytes_min` bytes.
async fn read(stream: &mut BidirectionalStream, bytes_min: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while bytes.len() < bytes_min {
        let chunk = timeout(TEST_TIMEOUT, stream.receive()).await.expect("in time");
        bytes.extend(chunk.expect("no failure").expect("a response"));
    }
    bytes
}

/// Returns the bytes that the client and the server send on each stream of the examples.
fn documented_streams() -> Vec<[Vec<u8>; 2]> {
    let document = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/WIRE.md"));
    let document = document.expect("it exists");
    let (_, examples) = document.split_once("\n### Example calls\n").expect("the section exists");
    let (examples, _) = examples.split_once("\n### ").expect("another section follows");
    // Text and code blocks alternate.
    let blocks = examples.split("```").skip(1).step_by(2);
    blocks.map(|block| ["client  ", "server  "].map(|peer| bytes_of(peer, block))).collect()
}

/// Returns the bytes in the lines of a code block that start with `peer`. A description may follow after two spaces.
fn bytes_of(peer: &str, block: &str) -> Vec<u8> {
    let lines = block.lines().filter_map(|line| line.strip_prefix(peer)?.split("  ").next());
    let bytes = lines.flat_map(|line| line.split([' ', '|'])).filter(|byte| !byte.is_empty());
    bytes.map(|byte| u8::from_str_radix(byte, 16).expect("a byte")).collect()
}
