//! Clients that stop sending in the middle of a request: the server counts and limits the memory that they take.
//!
//! The tests in `session/tests/stalls.rs` cancel them in virtual time.

use std::{future::pending, sync::Arc, time::Duration};

use bytes::Bytes;
use rpcnet::{Identity, prelude::*, stream};
use s2n_quic::{connection::Error as ConnectionError, provider::limits::Limits, stream::BidirectionalStream};
use tokio::{runtime::Builder, sync::Semaphore};

use crate::common::{
    until,
    wire::{
        CALL_STREAM, LANE, RawClient, RawStream, frame, message, quic_client_with_limits, request,
        request_with_metadata,
    },
};

const CALL: u8 = 0x03;

const CLOSED_FOR_PROTOCOL: u64 = 1;

const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// The share of a single client, which is half of the budget.
const SHARE_BYTES: usize = 4 << 20;

/// The maximum payload size in bytes of a frame that contains no message data, on a call's stream.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// A server with memory for a few messages.
struct AttackedServer {
    server: Server,
    identity: Identity,
    /// The permits for which calls of `late` wait before they read their requests.
    release: Arc<Semaphore>,
}

impl AttackedServer {
    async fn start() -> Self {
        let identity = Identity::self_signed(["localhost"]).expect("a name");
        let config = ServerConfig::builder()
            .with_bind_addr("127.0.0.1:0")
            .with_identity(identity.clone())
            .with_max_message_size(MESSAGE_BYTES_MAX)
            .with_memory_budget(2 * SHARE_BYTES);
        let config = config.build().expect("a valid configuration");
        let release = Arc::new(Semaphore::new(0));
        let released = Arc::clone(&release);
        let server = Server::builder(config)
            .register("hold", |_| pending::<Result<Bytes, RpcError>>())
            .register_streaming("count", |requests| async move { Ok(stream::once(count(requests))) })
            .register_streaming("late", move |requests| {
                let released = Arc::clone(&released);
                let counted = async move {
                    released.acquire().await.expect("never closed").forget();
                    count(requests).await
                };
                async move { Ok(stream::once(counted)) }
            })
            .start()
            .await
            .expect("a free port");
        Self { server, identity, release }
    }

    async fn client(&self) -> RawClient {
        RawClient::connect(self.server.local_addr(), &self.identity).await
    }

    async fn holds(&self, what: &str, condition: impl Fn(usize) -> bool) {
        until(what, || condition(self.server.monitor().load().memory_for_messages)).await;
    }

    /// Opens streams, and waits until their handlers are running.
    async fn calls(&self, client: &mut RawClient, kind: u8, method: &str, calls: usize) -> Vec<RawStream> {
        let mut streams = Vec::new();
        for _ in 0..calls {
            streams.push(client.open(kind, &request(method, 0, &[])).await);
        }
        until("all of them run", || self.server.calls_in_flight() == calls).await;
        streams
    }
}

/// Returns the total size of all requests, or the kind of the error that ended them.
async fn count(mut requests: Streaming<Bytes>) -> Result<Bytes, RpcError> {
    let mut bytes = 0;
    while let Some(request) = requests.next().await {
        bytes += request.map_err(|error| RpcError::application(format!("{:?}", error.kind())))?.len();
    }
    Ok(bytes.to_string().into())
}

fn fragment(length: usize) -> Vec<u8> {
    frame(0xa0, &vec![5; length])
}

/// Returns the code with which the server closes the connection.
async fn close_code(mut client: RawClient) -> u64 {
    match tokio::time::timeout(Duration::from_secs(60), client.connection.accept()).await.expect("in time") {
        Err(ConnectionError::Application { error, .. }) => error.into(),
        other => panic!("closed by {other:?}"),
    }
}

fn contains(answer: &[u8], text: &str) -> bool {
    answer.windows(text.len()).any(|part| part == text.as_bytes())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streamed_messages_respect_the_memory_limit() {
    let attacked = AttackedServer::start().await;
    let mut client = attacked.client().await;
    let mut streams = attacked.calls(&mut client, CALL_STREAM, "count", 8).await;
    let part = fragment(60_000).repeat(12);
    for stream in &mut streams {
        stream.send(&part).await;
    }
    until("two have found no room", || attacked.server.calls_in_flight() <= 6).await;
    attacked.holds("the parts of the others", |bytes| (part.len() / 2..=SHARE_BYTES).contains(&bytes)).await;
    client.connection.close(0_u32.into());
    attacked.holds("nothing", |bytes| bytes == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_of_calls_in_flight_counts_towards_the_memory_for_messages() {
    let attacked = AttackedServer::start().await;
    // Entries with two-letter names and empty values.
    let names = (b'a'..=b'd').flat_map(|first| (b'a'..=b'p').map(move |second| [2, first, second, 0, 0]));
    let metadata: Vec<u8> = names.flatten().collect();
    for (kind, method) in [(LANE, "hold"), (CALL, "hold"), (CALL_STREAM, "late")] {
        let mut client = attacked.client().await;
        let _stream = client.open(kind, &request_with_metadata(method, 0, &metadata)).await;
        attacked.holds("the entries", |bytes| bytes > 64 * 100).await;
        client.connection.close(0_u32.into());
        attacked.holds("nothing", |bytes| bytes == 0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_gets_overloaded_error_when_memory_is_short() {
    let attacked = AttackedServer::start().await;
    let mut client = attacked.client().await;
    let mut streams = attacked.calls(&mut client, CALL_STREAM, "count", 6).await;
    for stream in &mut streams {
        stream.send(&fragment(60_000).repeat(13)).await;
    }
    let answers = streams.iter_mut().map(|stream| Box::pin(stream.read_to_end()));
    let ((answer, _), ..) = futures::future::select_all(answers).await;
    assert!(contains(&answer, "Overloaded"), "{answer:02x?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_stream_is_closed_even_if_the_client_does_not_read_the_refusal() {
    // The window is smaller than a refusal.
    let window = Limits::new().with_bidirectional_local_data_window(10).expect("valid limits");
    for kind in [CALL, CALL_STREAM] {
        let attacked = AttackedServer::start().await;
        let client = quic_client_with_limits(&attacked.identity, window);
        let mut client = RawClient::greet(client, attacked.server.local_addr(), &[]).await;
        let mut refused = client.open(kind, &request("missing", 0, &[])).await;
        refused.until_stopped().await;
        attacked.holds("the stream of the refusal", |bytes| bytes >= 8192).await;
        client.connection.close(0_u32.into());
        attacked.holds("nothing", |bytes| bytes == 0).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_counts_until_a_slow_handler_reads_it() {
    let attacked = AttackedServer::start().await;
    let mut client = attacked.client().await;
    let mut streams = attacked.calls(&mut client, CALL_STREAM, "late", 1).await;
    let whole = [fragment(60_000).repeat(10), message(&[5; 1000]), frame(0xa2, &[])].concat();
    streams[0].send(&whole).await;
    attacked.holds("the message", |bytes| bytes >= 601_000).await;
    attacked.release.add_permits(1);
    let (answer, _) = streams[0].read_to_end().await;
    assert!(contains(&answer, "601000"), "{answer:02x?}");
    attacked.holds("nothing", |bytes| bytes == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_frames_within_a_message_count_towards_the_memory_for_messages() {
    let attacked = AttackedServer::start().await;
    let mut client = attacked.client().await;
    let mostly_skipped = [fragment(2000), frame(0x7f, &[0; HEAD_BYTES_MAX])].concat();
    let bytes = [request("hold", 0, &[]), mostly_skipped.repeat(100)].concat();
    let _stream = client.open(CALL, &bytes).await;
    attacked.holds("all that the parts keep", |bytes| bytes > 99 * HEAD_BYTES_MAX).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_frames_between_messages_count_towards_the_queue_limit() {
    let attacked = AttackedServer::start().await;
    let mut client = attacked.client().await;
    let mut streams = attacked.calls(&mut client, CALL_STREAM, "late", 1).await;
    let mostly_skipped = [frame(0x7f, &[0; HEAD_BYTES_MAX]), message(&[5])].concat();
    // This is more than QUIC buffers for a stream that is not read.
    let sent = async {
        for _ in 0..2000 {
            streams[0].send(&mostly_skipped).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(2), sent).await.is_err(), "the server has taken all of it");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_large_frames_without_message_data() {
    let long = vec![0; HEAD_BYTES_MAX + 1];
    let head = request("hold", 0, &[]);
    let cases = [
        ("a head", frame(0x90, &long)[..100].to_vec()),
        ("a skipped frame before it", frame(0x7f, &long)),
        ("a skipped frame after it", [head, fragment(1000), frame(0x7f, &long)].concat()),
    ];
    for (name, bytes) in cases {
        let attacked = AttackedServer::start().await;
        let mut client = attacked.client().await;
        let _stream = client.open(CALL, &bytes).await;
        assert_eq!(close_code(client).await, CLOSED_FOR_PROTOCOL, "{name}");
    }
}

/// Opens streams and sends data only on the last one.
async fn open_silent_streams(client: &mut RawClient, streams: usize) -> Vec<BidirectionalStream> {
    let mut silent = Vec::new();
    for _ in 0..streams {
        silent.push(client.connection.open_bidirectional_stream().await.expect("a stream"));
    }
    // QUIC opens all streams before the one that sends data.
    silent.last_mut().expect("a stream").send(Bytes::from_static(&[CALL])).await.expect("sent");
    silent
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(macos, ignore = "macOS has only one loopback address")]
async fn silent_streams_of_a_greedy_address_leave_memory_for_others() {
    let attacked = AttackedServer::start().await;
    let addr = attacked.server.local_addr();
    let mut honest = RawClient::connect_from("127.0.0.2", addr, &attacked.identity).await;
    let mut call = honest.open(CALL_STREAM, &request("count", 0, &[])).await;
    call.send(&fragment(60_000).repeat(5)).await;
    attacked.holds("a part of a message", |bytes| bytes > 250_000).await;
    let mut greedy = Vec::new();
    // These streams would take almost twice the budget.
    for _ in 0..20 {
        let mut client = attacked.client().await;
        let streams = open_silent_streams(&mut client, 90).await;
        greedy.push((client, streams));
    }
    attacked.holds("many streams", |bytes| bytes > SHARE_BYTES / 4).await;
    call.send(&[frame(0xa1, &[5; 10]), frame(0xa2, &[])].concat()).await;
    assert!(contains(&call.read_to_end().await.0, "300010"));
    assert!(attacked.server.monitor().load().memory_for_messages <= SHARE_BYTES);
}

#[test]
fn messages_of_a_reset_stream_count_until_its_handler_has_ended() {
    check_counted_after_reset(&[fragment(60_000).repeat(10), message(&[5; 1000])].concat(), 601_000);
    check_counted_after_reset(&message(&[5; 50_000]).repeat(2), 100_000);
}

/// Sends messages with a total size of `bytes` and resets their stream, before the handler can start.
fn check_counted_after_reset(messages: &[u8], bytes: usize) {
    // Handlers run only while the test blocks on this runtime.
    let application = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let attacked = application.block_on(AttackedServer::start());
    let callers = Builder::new_current_thread().enable_all().build().expect("a runtime");
    callers.block_on(async {
        let mut client = attacked.client().await;
        let mut streams = attacked.calls(&mut client, CALL_STREAM, "count", 1).await;
        streams[0].send(messages).await;
        until("the messages to arrive", || attacked.server.monitor().total_request_bytes() >= bytes as u64).await;
        streams[0].reset();
        streams[0].read_to_end().await;
    });
    assert!(attacked.server.monitor().load().memory_for_messages >= bytes);
    application.block_on(attacked.holds("nothing", |bytes| bytes == 0));
}
