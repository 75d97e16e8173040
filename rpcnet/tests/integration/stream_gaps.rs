//! Peers that send stream data with gaps.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfigBuilder};
use s2n_quic::{
    Connection, client::Connect, connection::Error as ConnectionError, provider::packet_interceptor::PacketInterceptor,
    stream,
};
use s2n_quic_core::{crypto::scatter, event::api::Subject, havoc::Encoder, packet::interceptor::Packet};

use crate::common::{self, development, until, wire};

const CLOSED_FOR_UNREAD: u64 = 4;

/// Replaces the frames in the packets of a peer with STREAM frames of one byte each, so that the other side receives a
/// stream with gaps.
struct FragmentStreams {
    packets_left: Arc<AtomicU32>,
    next: u32,
    /// The distance between the stream offsets of successive frames.
    step: u32,
    end: u32,
}

impl PacketInterceptor for FragmentStreams {
    fn intercept_tx_payload(&mut self, _: &Subject, packet: &Packet, payload: &mut scatter::Buffer<'_>) {
        let packets_left = self.packets_left.load(Ordering::Relaxed);
        // On a busy machine, a late Handshake packet may come first. It cannot carry stream data.
        if packets_left == 0 || !packet.number.space().is_application_data() {
            return;
        }
        self.packets_left.store(packets_left - 1, Ordering::Relaxed);
        let payload = payload.flatten();
        payload.set_position(0);
        while payload.remaining_capacity() > 100 {
            self.next = self.step + self.next % (self.end - self.step);
            // A STREAM frame of stream 0 with an offset and a length (RFC 9000, section 19.8).
            payload.write_slice(&[0x0e, 0]);
            payload.write_slice(&(0x8000_0000 | self.next).to_be_bytes());
            payload.write_slice(&[1, 0]);
        }
    }
}

async fn attacked(config: ServerConfigBuilder, packets: u32, step: u32, end: u32) -> (Server, Connection) {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config = config.with_identity(identity.clone()).build().expect("a valid configuration");
    let server = Server::builder(config).register("echo", |m| async { Ok(m) }).start().await.expect("a free port");
    let packets_left = Arc::new(AtomicU32::new(0));
    let client = wire::quic_client_with(
        FragmentStreams { packets_left: Arc::clone(&packets_left), next: 0, step, end },
        &identity,
    );
    let connect = Connect::new(server.local_addr()).with_server_name("localhost");
    let mut connection = client.connect(connect).await.expect("a handshake");
    // The client completes its handshake first. Until the server has, too, it may discard packets with stream data.
    until("the server has completed the handshake", || server.monitor().load().connections == 1).await;
    packets_left.store(packets, Ordering::Relaxed);
    connection.ping().expect("it is open");
    (server, connection)
}

async fn closed(mut connection: Connection) -> ConnectionError {
    let handle = connection.handle();
    until("it is disconnected", || handle.clone().ping().is_err()).await;
    connection.accept().await.expect_err("it is closed")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_client_that_fragments_its_streams() {
    let (server, connection) = attacked(development(), u32::MAX, 2, 100_000).await;
    let closed = closed(connection).await;
    assert!(matches!(closed, ConnectionError::Transport { initiator, .. } if initiator.is_remote()), "{closed}");
    let honest = common::raw_client(&server).await;
    assert_eq!(honest.call("echo", "here").await.expect("a response"), "here");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_after_a_gap_counts_towards_the_memory_for_messages_until_the_client_disconnects() {
    let (server, connection) = attacked(development(), 1, 250_000, 1_000_000).await;
    until("they are held", || server.monitor().load().memory_for_messages > 700_000).await;
    connection.close(0_u32.into());
    until("all memory is released", || server.monitor().load().memory_for_messages == 0).await;
}

/// Starts a server whose budget is less than half of the memory that [`client_with_gaps`] takes.
async fn small_server() -> (Server, Identity) {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let config =
        development().with_identity(identity.clone()).with_max_message_size(100_000).with_memory_budget(300_000);
    let server = Server::builder(config.build().expect("valid")).register("echo", |m| async { Ok(m) }).start().await;
    (server.expect("a free port"), identity)
}

/// Exchanges hellos, and then sends single bytes up to 750 kB ahead of the reader.
async fn client_with_gaps(server: &Server, identity: &Identity) -> stream::Result<wire::RawClient> {
    let packets_left = Arc::new(AtomicU32::new(0));
    let fragments = FragmentStreams { packets_left: Arc::clone(&packets_left), next: 0, step: 250_000, end: 1_000_000 };
    let client = wire::quic_client_with(fragments, identity);
    let mut client = wire::RawClient::send_hello(client, server.local_addr(), &wire::hello_with(&[])).await?;
    packets_left.store(1, Ordering::Relaxed);
    client.connection.ping().expect("it is open");
    Ok(client)
}

/// Checks that the server disconnects a further [`client_with_gaps`]. At twice its budget, it already does so if the
/// client's first stream opens before the hello arrives.
async fn assert_next_is_disconnected(server: &Server, identity: &Identity) {
    match client_with_gaps(server, identity).await {
        Ok(client) => assert_unread(&closed(client.connection).await),
        Err(stream::Error::ConnectionError { error, .. }) => assert_unread(&error),
        Err(error) => panic!("{error}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_client_with_gaps_when_memory_is_short() {
    let (server, identity) = small_server().await;
    let first = client_with_gaps(&server, &identity).await.expect("a hello");
    until("its data is held", || server.monitor().load().memory_for_messages > 700_000).await;
    assert_next_is_disconnected(&server, &identity).await;
    assert!(server.monitor().load().memory_for_messages < 1_000_000);
    // While this address holds twice the budget, the server may disconnect any of its clients.
    first.connection.close(0_u32.into());
    until("all memory is released", || server.monitor().load().memory_for_messages == 0).await;
    assert_eq!(common::raw_client(&server).await.call("echo", "here").await.expect("a response"), "here");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn blocks_address_that_repeatedly_exceeds_the_memory_and_reconnects() {
    let (server, identity) = small_server().await;
    let connect = async |host: &str| {
        let config = ClientConfig::development().with_bind_addr(format!("{host}:0"));
        Client::connect(server.local_addr(), config.build().expect("valid")).await
    };
    let _other = connect("127.0.0.3").await.expect("the server is there");
    let _first = client_with_gaps(&server, &identity).await.expect("a hello");
    until("its data is held", || server.monitor().load().memory_for_messages > 700_000).await;
    for _ in 0..4 {
        assert_next_is_disconnected(&server, &identity).await;
        until("the server notices the end", || server.monitor().connections().len() == 2).await;
        // Connections that end within 100 ms of each other count as one.
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert!(connect("127.0.0.1").await.is_err(), "the fourth connection blocks the address");
    let other = connect("127.0.0.3").await.expect("other addresses are not blocked");
    assert_eq!(other.call("echo", "here").await.expect("a response"), "here");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_client_that_never_closes_a_gap() {
    // Only real QUIC has gaps, so this test takes the stall timeout in real time.
    let (server, identity) = small_server().await;
    assert_unread(&closed(client_with_gaps(&server, &identity).await.expect("a hello").connection).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_disconnects_from_a_server_that_fragments_its_streams() {
    let packets_left = Arc::new(AtomicU32::new(0));
    let fragments = FragmentStreams { packets_left: Arc::clone(&packets_left), next: 0, step: 2, end: 100_000 };
    let mut server = wire::quic_server_with(fragments);
    let addr = server.local_addr().expect("bound");
    let serving = tokio::spawn(async move {
        let mut connection = server.accept().await.expect("a connection");
        let mut control = connection.accept_bidirectional_stream().await.expect("a connection").expect("a stream");
        control.send(wire::frame(0x81, &wire::hello(1, 1)).into()).await.expect("sent");
        packets_left.store(u32::MAX, Ordering::Relaxed);
        closed(connection).await
    });
    let config = ClientConfig::development().build().expect("valid");
    // The client may already disconnect while it waits for the server's hello.
    let client = Client::connect(addr, config).await;
    let closed = serving.await.expect("no panic");
    assert!(matches!(closed, ConnectionError::Transport { initiator, .. } if initiator.is_remote()), "{closed}");
    drop(client);
}

fn assert_unread(closed: &ConnectionError) {
    let is_unread = |code: u64| code == CLOSED_FOR_UNREAD;
    assert!(matches!(closed, ConnectionError::Application { error, .. } if is_unread((*error).into())), "{closed}");
}
