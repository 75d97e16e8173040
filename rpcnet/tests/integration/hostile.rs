//! Peers that violate the protocol: they get a clear error, and other clients are not affected.

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, poll};
use rpcnet::{ClientConfig, ErrorKind, Executed, Identity, RpcError, Server, ServerConfig, ServerConfigBuilder};
use s2n_quic::{
    client::Connect,
    connection::Error as ConnectionError,
    provider::tls::rustls as quic_tls,
    stream::{BidirectionalStream, SendStream},
};
use tokio::sync::Semaphore;

use crate::common::{self, Observer, ProbeClient, development, serve, wire};

/// The kinds of streams: the control stream, a lane with many small calls, and a stream with a single call.
const CONTROL: u8 = 0x01;
const LANE: u8 = 0x02;
const CALL: u8 = 0x03;

const CLOSED_WHEN_DRAINED: u64 = 5;
const CLOSED_FOR_PROTOCOL: u64 = 1;
const CLOSED_FOR_NO_HELLO: u64 = 3;

/// A hello of protocol version 1 that permits large messages, and announces credit (see docs/WIRE.md).
const HELLO: [u8; 28] = hello(1, 1);

const fn hello(version_min: u8, version_max: u8) -> [u8; 28] {
    [
        0x81,
        24,
        0,
        0,
        b'r',
        b'p',
        b'c',
        b'n',
        version_min,
        0,
        version_max,
        0,
        0,
        16,
        0,
        0,
        0,
        0,
        64,
        0,
        0,
        0,
        0,
        0,
        0,
        2,
        0,
        0,
    ]
}

fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = ((payload.len() as u32) << 8 | u32::from(kind)).to_le_bytes().to_vec();
    frame.extend(payload);
    frame
}

/// Encodes a request for the raw method `hold`, which never completes.
fn request(call_id: u32) -> Vec<u8> {
    request_within(call_id, 0)
}

/// Like [`request`], with a timeout in milliseconds.
fn request_within(call_id: u32, time_left_ms: u32) -> Vec<u8> {
    request_to("hold", call_id, time_left_ms)
}

fn request_to(method: &str, call_id: u32, time_left_ms: u32) -> Vec<u8> {
    let mut payload = call_id.to_le_bytes().to_vec();
    payload.extend(time_left_ms.to_le_bytes());
    // The id of a method is the 64-bit FNV-1a hash of its name.
    let id = method
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
    payload.extend(id.to_le_bytes());
    payload.push(0);
    frame(0x90, &payload)
}

/// The client's handshake timeout, and the server's hello timeout in tests that wait for it.
const HANDSHAKE_MAX: Duration = Duration::from_secs(6);

/// A timeout in milliseconds that is long enough for a handler to start on a busy machine.
const SOON_MS: u32 = 2000;

/// A server under attack, with a well-behaved client.
struct AttackedServer {
    server: Server,
    identity: Identity,
    honest: ProbeClient,
    _observer: Observer,
    /// The permits for which calls of `small` and `large` wait.
    release: Arc<Semaphore>,
}

impl AttackedServer {
    async fn start() -> Self {
        Self::with(|config| config.with_max_message_size(10_000)).await
    }

    /// Starts a server with custom limits.
    async fn with(limits: impl FnOnce(ServerConfigBuilder) -> ServerConfigBuilder) -> Self {
        let identity = Identity::self_signed(["localhost"]).expect("a name");
        let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
        let config = limits(config).build().expect("a valid configuration");
        let release = Arc::new(Semaphore::new(0));
        let produce = |length: usize| {
            let release = Arc::clone(&release);
            move |_| {
                let release = Arc::clone(&release);
                async move {
                    release.acquire().await.expect("never closed").forget();
                    Ok(vec![7; length])
                }
            }
        };
        let (service, observer) = common::probe();
        let server = Server::builder(config)
            .service(service)
            .register("hold", |_| std::future::pending::<Result<Bytes, RpcError>>())
            .register("small", produce(60_000))
            .register("large", produce(1 << 20))
            .start()
            .await
            .expect("a free port");
        let honest = common::connect(&server).await;
        Self { server, identity, honest, _observer: observer, release }
    }

    /// Opens a QUIC connection with the application protocol `alpn`, without a hello.
    async fn quic(&self, alpn: &str) -> Result<s2n_quic::Connection, ConnectionError> {
        let tls = quic_tls::Client::builder()
            .with_certificate(self.identity.certificate_pem().as_str())
            .expect("a certificate")
            .with_application_protocols([alpn].into_iter())
            .expect("a protocol")
            .build()
            .expect("a TLS configuration");
        let limits = s2n_quic::provider::limits::Limits::new()
            .with_max_handshake_duration(HANDSHAKE_MAX)
            // The windows are so small that the server has to keep unread responses.
            .and_then(|limits| limits.with_data_window(64 << 10))
            .and_then(|limits| limits.with_bidirectional_local_data_window(16 << 10))
            .and_then(|limits| limits.with_unidirectional_data_window(16 << 10))
            .expect("valid limits");
        let client = s2n_quic::Client::builder()
            .with_tls(tls)
            .expect("TLS")
            .with_io("127.0.0.1:0")
            .expect("a socket")
            .with_limits(limits)
            .expect("limits")
            .start()
            .expect("an endpoint");
        client.connect(Connect::new(self.server.local_addr()).with_server_name("localhost")).await
    }

    /// Opens a connection and exchanges hellos. Also returns the control stream.
    async fn greeted(&self) -> (s2n_quic::Connection, BidirectionalStream) {
        let mut connection = self.quic("rpcnet/1").await.expect("a handshake");
        let mut control = opened(&mut connection, CONTROL, &HELLO).await;
        assert!(control.receive().await.expect("the server's hello").is_some());
        (connection, control)
    }

    /// Checks that the well-behaved client can use its connection, and that new clients can connect.
    async fn check_unaffected(&self) {
        self.honest.echo("old".into()).await.expect("a response");
        common::connect(&self.server).await.echo("new".into()).await.expect("a response");
        common::until("no call is left", || self.server.calls_in_flight() == 0).await;
    }
}

async fn opened(connection: &mut s2n_quic::Connection, kind: u8, bytes: &[u8]) -> BidirectionalStream {
    let mut stream = connection.open_bidirectional_stream().await.expect("a stream");
    let mut all = vec![kind];
    all.extend(bytes);
    stream.send(all.into()).await.expect("sent");
    stream
}

/// Returns the next data that arrives on a stream.
async fn receive(stream: &mut BidirectionalStream) -> Bytes {
    let data = tokio::time::timeout(common::TEST_TIMEOUT, stream.receive()).await;
    data.expect("in time").expect("no failure").expect("a response")
}

/// Returns the next frames from the server. QUIC may deliver the parts of one frame separately.
async fn answer(stream: &mut BidirectionalStream) -> Bytes {
    let mut frames = Vec::new();
    while frames.is_empty() || !ends_with_frame(&frames) {
        frames.extend(receive(stream).await);
    }
    frames.into()
}

fn ends_with_frame(mut bytes: &[u8]) -> bool {
    while let Some((header, rest)) = bytes.split_first_chunk() {
        let length = u32::from_le_bytes(*header) >> 8;
        match rest.split_at_checked(length as usize) {
            Some((_, next)) => bytes = next,
            None => return false,
        }
    }
    bytes.is_empty()
}

/// Returns the code with which the server has closed the connection.
async fn close_code(mut connection: s2n_quic::Connection) -> u64 {
    loop {
        match connection.accept().await {
            Ok(Some(_)) => {}
            Ok(None) => return 0,
            Err(ConnectionError::Application { error, .. }) => return error.into(),
            Err(other) => panic!("closed by {other}"),
        }
    }
}

/// Sends `bytes` on a lane, and expects the server to close the connection.
async fn check_lane_is_refused(name: &str, bytes: &[u8]) {
    let attacked = AttackedServer::start().await;
    let (mut connection, control) = attacked.greeted().await;
    let mut stream = opened(&mut connection, LANE, bytes).await;
    // Finishing the stream reveals truncated frames to the server. This call fails if the server has already closed the
    // connection.
    let _ = stream.finish();
    assert_eq!(close_code(connection).await, CLOSED_FOR_PROTOCOL, "{name}");
    drop(control);
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protocol_violations_on_a_lane_close_only_that_connection() {
    check_lane_is_refused("garbage", &[0xff; 64]).await;
    check_lane_is_refused("a frame cut short", &request(0)[..10]).await;
    check_lane_is_refused("a header cut short", &[0x90, 1]).await;
    check_lane_is_refused("a request too short for its head", &frame(0x90, &[0; 16])).await;
    check_lane_is_refused("a frame too long", &[0x90, 0xff, 0xff, 0xff]).await;
    check_lane_is_refused("a response to the server", &frame(0x91, &[0; 6])).await;
    check_lane_is_refused("a hello on a lane", &HELLO).await;
    check_lane_is_refused("a call id in use", &[request(7), request(7)].concat()).await;
    check_lane_is_refused("a call id beyond the limit", &request(1 << 20)).await;
    check_lane_is_refused("a cancel without an id", &frame(0x12, &[1])).await;
    let entries: Vec<u8> = (0..65).flat_map(|entry| [2, b'a' + entry / 26, b'a' + entry % 26, 0, 0]).collect();
    check_lane_is_refused("too many metadata entries", &common::wire::request_with_metadata("hold", 0, &entries)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unexpected_streams_close_only_that_connection() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let _second = opened(&mut connection, CONTROL, &HELLO).await;
    assert_eq!(close_code(connection).await, CLOSED_FOR_PROTOCOL, "a second control stream");

    let (mut connection, _control) = attacked.greeted().await;
    let _unknown = opened(&mut connection, 0x77, &[]).await;
    assert_eq!(close_code(connection).await, CLOSED_FOR_PROTOCOL, "an unknown stream");

    let mut connection = attacked.quic("rpcnet/1").await.expect("a handshake");
    let _early = opened(&mut connection, LANE, &request(0)).await;
    assert_eq!(close_code(connection).await, CLOSED_FOR_PROTOCOL, "a lane before the hello");

    let mut connection = attacked.quic("rpcnet/1").await.expect("a handshake");
    let _garbage = opened(&mut connection, CONTROL, b"GET / HTTP/1.1\r\n\r\n").await;
    assert_eq!(close_code(connection).await, CLOSED_FOR_PROTOCOL, "another protocol");
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_client_without_hello() {
    let attacked = AttackedServer::with(|config| config.with_handshake_timeout(HANDSHAKE_MAX)).await;
    let silent = attacked.quic("rpcnet/1").await.expect("a handshake");
    assert_eq!(close_code(silent).await, CLOSED_FOR_NO_HELLO);
    let mut half = attacked.quic("rpcnet/1").await.expect("a handshake");
    let _stream = opened(&mut half, CONTROL, &HELLO[..10]).await;
    assert_eq!(close_code(half).await, CLOSED_FOR_NO_HELLO);
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_of_another_version_gets_the_servers_versions() {
    let attacked = AttackedServer::with(|config| config.with_handshake_timeout(HANDSHAKE_MAX)).await;
    let mut connection = attacked.quic("rpcnet/1").await.expect("a handshake");
    let mut control = opened(&mut connection, CONTROL, &hello(9, 12)).await;
    let answer = control.receive().await.expect("a hello").expect("a hello");
    assert_eq!(&answer[4..12], [b'r', b'p', b'c', b'n', 1, 0, 1, 0]);
    let lane = opened(&mut connection, LANE, &request(0)).await;
    assert_eq!(close_code(connection).await, CLOSED_FOR_PROTOCOL, "nothing is served without a common version");
    drop((control, lane));

    let mut connection = attacked.quic("rpcnet/1").await.expect("a handshake");
    let _control = opened(&mut connection, CONTROL, &hello(9, 12)).await;
    assert_eq!(close_code(connection).await, CLOSED_FOR_NO_HELLO, "it is the client who should have closed");
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_ends_expired_calls() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let mut lane = opened(&mut connection, LANE, &request_within(5, SOON_MS)).await;
    let answer = answer(&mut lane).await;
    assert_eq!((answer[0], &answer[4..10]), (0x91, &[5, 0, 0, 0, 0x22, 0][..]), "deadline exceeded");
    assert!(answer.ends_with(b" s in the handler"), "the description");
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_gets_all_responses_after_finishing_its_lane() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let mut lane = opened(&mut connection, LANE, &request_within(5, SOON_MS)).await;
    lane.finish().expect("it is open");
    assert_eq!(answer(&mut lane).await[8], 0x22, "deadline exceeded");
    assert!(lane.receive().await.expect("the normal end of the lane").is_none());
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_call_gets_one_response_and_frees_its_id() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let cancel = frame(0x12, &[5, 0, 0, 0]);
    let mut lane = opened(&mut connection, LANE, &[request(5), cancel.clone()].concat()).await;
    for _ in 0..3 {
        let answer = answer(&mut lane).await;
        assert_eq!(answer[..8], [0x91, 6, 0, 0, 5, 0, 0, 0]);
        assert!([0x17, 0x21].contains(&answer[8]), "cancelled, before or after its start: {answer:02x?}");
        // The call is cancelled twice, and once more after its response. Further cancels have no effect.
        lane.send([cancel.clone(), request(5), cancel.clone(), cancel.clone()].concat().into()).await.expect("open");
    }
    answer(&mut lane).await;
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_too_large_request_on_a_lane() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let payload = [&request(1)[4..], &[0; 20_000]].concat();
    let mut lane = opened(&mut connection, LANE, &frame(0x90, &payload)).await;
    assert_eq!(answer(&mut lane).await[8], 0x13, "request too large");
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_connection_cancels_a_large_call() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let _held = opened(&mut connection, CALL, &[request(0), frame(0xa1, &[1; 1000])].concat()).await;
    common::until("the handler runs", || attacked.server.calls_in_flight() == 1).await;
    connection.close(0_u32.into());
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_the_server_cancels_a_large_call() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let _held = opened(&mut connection, CALL, &[request(0), frame(0xa1, &[1; 1000])].concat()).await;
    common::until("the handler runs", || attacked.server.calls_in_flight() == 1).await;
    attacked.server.shutdown_now().await;
    common::until("the handler is dropped", || attacked.server.calls_in_flight() == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_unknown_critical_fields_and_ignores_optional_ones() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let with_field = |call_id: u8, tag: u8| {
        let mut payload = request(u32::from(call_id))[4..].to_vec();
        payload[16] = 1;
        payload.extend([4, 0, tag, 1, 0, 9]);
        frame(0x90, &payload)
    };
    let unknown_frame = frame(0x7f, b"skipped");
    let all = [unknown_frame, with_field(1, 0x7f), with_field(2, 0xff)].concat();
    let mut lane = opened(&mut connection, LANE, &all).await;
    let answer = answer(&mut lane).await;
    assert_eq!(&answer[..], [0x91, 6, 0, 0, 2, 0, 0, 0, 0x16, 0], "unsupported");
    common::until("the other runs", || attacked.server.calls_in_flight() == 1).await;
    connection.close(0_u32.into());
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_other_application_protocols() {
    let attacked = AttackedServer::start().await;
    assert!(attacked.quic("h3").await.is_err());
    attacked.quic("rpcnet/1").await.expect("a server with rpcnet's protocol responds");
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn truncated_or_cancelled_large_requests_are_released() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let mut cancelled = opened(&mut connection, CALL, &[request(0), frame(0xa0, &[1; 1000])].concat()).await;
    cancelled.reset(1_u32.into()).expect("it is open");
    let mut held = opened(&mut connection, CALL, &[request(0), frame(0xa1, &[1; 1000])].concat()).await;
    common::until("the handler runs", || attacked.server.calls_in_flight() == 1).await;
    held.reset(1_u32.into()).expect("it is open");
    common::until("the handler is dropped", || attacked.server.calls_in_flight() == 0).await;
    let mut short = opened(&mut connection, CALL, &[request(0), frame(0xa0, &[1; 1000])].concat()).await;
    short.finish().expect("it is open");
    let mut endless = opened(&mut connection, CALL, &request(0)).await;
    let fragment = Bytes::from(frame(0xa0, &[1; 60_000]));
    // The server refuses the call and stops reading.
    let mut sent = 0;
    while endless.send(fragment.clone()).await.is_ok() {
        sent += fragment.len();
        assert!(sent < 64 << 20, "the server reads for ever");
    }
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_request_is_refused_when_the_server_stops() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    // The last fragment of this message is missing.
    let half = [request(0), frame(0xa0, &[1; 1000])].concat();
    let mut large = opened(&mut connection, CALL, &half).await;
    common::until("it is read", || attacked.server.calls_in_flight() == 1).await;
    let ((), answer) = tokio::join!(attacked.server.shutdown_now(), answer(&mut large));
    assert_eq!(answer[8], 0x12, "draining");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_ignores_the_go_away_is_refused_new_calls() {
    let attacked = AttackedServer::start().await;
    let (mut connection, mut control) = attacked.greeted().await;
    let mut lane = opened(&mut connection, LANE, &request_within(5, SOON_MS)).await;
    assert_eq!(answer(&mut lane).await[8], 0x22, "deadline exceeded");
    lane.send(request_to("small", 7, 0).into()).await.expect("it is open");
    common::until("it runs", || attacked.server.calls_in_flight() == 1).await;
    attacked.server.start_draining();
    let go_away = answer(&mut control).await;
    assert_eq!(&go_away[..], [0x84, 4, 0, 0, 0, 0, 0, 0], "no end is decided yet");
    // The server accepts calls until the client should have read the go-away frame, even if its machine is overloaded.
    let told = std::time::Instant::now();
    let refusal = loop {
        lane.send(request_to("unknown", 6, 0).into()).await.expect("it is open");
        match answer(&mut lane).await {
            answer if answer[8] == 0x10 => {}
            refusal => break refusal,
        }
    };
    assert_eq!(refusal[..10], [0x91, 6, 0, 0, 6, 0, 0, 0, 0x12, 0], "draining");
    assert!(told.elapsed() > Duration::from_secs(1), "refused after {:?}", told.elapsed());
    let large = [request(0), frame(0xa1, &[1; 1000])].concat();
    let mut large = opened(&mut connection, CALL, &large).await;
    assert_eq!(answer(&mut large).await[8], 0x12, "draining");
    attacked.release.add_permits(1);
    assert_eq!(attacked.server.shutdown(Duration::from_secs(20)).await, rpcnet::ShutdownOutcome::Complete);
    assert_eq!(answer(&mut lane).await[4], 7, "it can be read after the connection was closed");
    assert_eq!(close_code(connection).await, CLOSED_WHEN_DRAINED);
}

/// Limits buffers to a few megabytes.
fn tight(config: ServerConfigBuilder) -> ServerConfigBuilder {
    config.with_max_message_size(1 << 20).with_memory_budget(BUDGET_BYTES)
}

const BUDGET_BYTES: usize = 8 << 20;

/// Makes so many calls of `method` that the responses exceed the memory limit, and reads none of them.
async fn check_unread(method: &str, calls: u32) {
    let attacked = AttackedServer::with(tight).await;
    let (mut connection, control) = attacked.greeted().await;
    let requests: Vec<u8> = (0..calls).flat_map(|call| request_to(method, call, 0)).collect();
    let _lane = opened(&mut connection, LANE, &requests).await;
    common::until("all of them run", || attacked.server.calls_in_flight() == calls as usize).await;
    attacked.release.add_permits(calls as usize);
    let memory = || attacked.server.monitor().load().memory_for_messages;
    common::until("the responses take its share", || memory() > BUDGET_BYTES / 4).await;
    for _ in 0..20 {
        attacked.honest.echo(vec![5; 100_000].into()).await.expect("memory for another client");
        assert!(memory() <= 2 * BUDGET_BYTES, "{method}: {} bytes", memory());
    }
    connection.close(0_u32.into());
    drop(control);
    attacked.check_unaffected().await;
    common::until("all memory is released", || attacked.server.monitor().load().memory_for_messages == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_never_reads_responses_leaves_memory_for_others() {
    check_unread("small", 1000).await;
    check_unread("large", 50).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_client_uses_only_its_share() {
    let attacked = AttackedServer::with(tight).await;
    let (mut connection, control) = attacked.greeted().await;
    let part = frame(0xa0, &[1; 60_000]).repeat(12);
    let begun = [request(0), part].concat();
    let mut stalled = Vec::new();
    for _ in 0..12 {
        stalled.push(opened(&mut connection, CALL, &begun).await);
    }
    let (refusal, ..) = futures::future::select_all(stalled.iter_mut().map(|stream| Box::pin(answer(stream)))).await;
    assert_eq!(refusal[8], 0x11, "overloaded");
    let memory = || attacked.server.monitor().load().memory_for_messages;
    common::until("the others hold its share", || (BUDGET_BYTES / 4..BUDGET_BYTES * 3 / 4).contains(&memory())).await;
    common::connect(&attacked.server).await.echo(vec![5; 900_000].into()).await.expect("memory for another client");
    connection.close(0_u32.into());
    drop((control, stalled));
    attacked.check_unaffected().await;
    common::until("all memory is released", || attacked.server.monitor().load().memory_for_messages == 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disconnects_client_with_too_many_lanes() {
    let attacked = AttackedServer::start().await;
    let (mut connection, _control) = attacked.greeted().await;
    let mut lanes = Vec::new();
    for _ in 0..17 {
        lanes.push(opened(&mut connection, LANE, &[]).await);
    }
    assert_eq!(close_code(connection).await, CLOSED_FOR_PROTOCOL);
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_of_partial_requests_is_released_on_disconnect() {
    let attacked = AttackedServer::with(tight).await;
    for _ in 0..5 {
        let (mut connection, _control) = attacked.greeted().await;
        let begun = [request(0), frame(0xa0, &[1; 10_000])].concat();
        let mut streams = Vec::new();
        for _ in 0..90 {
            streams.push(opened(&mut connection, CALL, &begun).await);
        }
        common::until("some are being read", || attacked.server.monitor().load().memory_for_messages > 100_000).await;
        connection.close(0_u32.into());
    }
    common::until("all memory is released", || attacked.server.monitor().load().memory_for_messages == 0).await;
    attacked.check_unaffected().await;
}

/// Starts a server that sends `hello` and `on_lane`, regardless of the requests.
async fn faulty_server(
    hello: &'static [u8],
    on_lane: Vec<u8>,
) -> (SocketAddr, ClientConfig, tokio::task::JoinHandle<()>) {
    let mut server = wire::quic_server();
    let addr = server.local_addr().expect("bound");
    let task = tokio::spawn(async move {
        while let Some(mut connection) = server.accept().await {
            let mut open: Vec<SendStream> = Vec::new();
            while let Ok(Some(stream)) = connection.accept_bidirectional_stream().await {
                let (mut receive, mut send) = stream.split();
                let mut first = receive.receive().await.ok().flatten().unwrap_or_default();
                if first[..] == [LANE] {
                    // The first data may consist of only the stream's kind. In that case, the request follows
                    // separately.
                    first = receive.receive().await.ok().flatten().unwrap_or_default();
                }
                let answer = if first.first() == Some(&CONTROL) { hello.to_vec() } else { on_lane.clone() };
                let _ = send.send(answer.into()).await;
                open.push(send);
                tokio::spawn(async move { while let Ok(Some(_)) = receive.receive().await {} });
            }
        }
    });
    let config = ClientConfig::development()
        .with_connect_timeout(Duration::from_secs(5))
        // The client must use a single lane, because `on_lane` contains the first call ids of one lane.
        .with_unary_stream_count(1)
        .build()
        .expect("a valid configuration");
    (addr, config, task)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_opens_more_lanes_for_concurrent_calls() {
    let mut server = wire::quic_server();
    let addr = server.local_addr().expect("bound");
    let (one_has_come, second_call) = tokio::sync::oneshot::channel();
    let serving = tokio::spawn(async move {
        let mut connection = server.accept().await.expect("a connection");
        let (mut control, _) = accepted(&mut connection).await;
        control.send(HELLO.to_vec().into()).await.expect("sent");
        let (mut lane, mut read) = accepted(&mut connection).await;
        while !read.ends_with(b"first") {
            read.extend(receive(&mut lane).await);
        }
        assert!(poll!(pin!(connection.accept_bidirectional_stream())).is_pending(), "one call needs one lane");
        one_has_come.send(()).expect("the test waits");
        let others = [accepted(&mut connection).await, accepted(&mut connection).await];
        assert!(others.iter().all(|(_, read)| read[0] == LANE));
        // The streams stay open, because their end would fail the calls.
        (connection, control, lane, others)
    });
    let config = ClientConfig::development().with_unary_stream_count(3).build().expect("a valid configuration");
    let client = rpcnet::Client::connect(addr, config).await.expect("a connection");
    let first = client.call("method", "first");
    let others = async {
        second_call.await.expect("the test server still runs");
        tokio::select! {
            _ = client.call("method", "second") => panic!("the server answers nothing"),
            served = serving => drop(served.expect("the test server succeeds")),
        }
    };
    tokio::select! {
        _ = first => panic!("the server answers nothing"),
        () = others => {}
    }
}

/// Accepts the next stream of a client, and returns its first data.
async fn accepted(connection: &mut s2n_quic::Connection) -> (BidirectionalStream, Vec<u8>) {
    let mut stream = connection.accept_bidirectional_stream().await.expect("a connection").expect("a stream");
    let read = receive(&mut stream).await;
    (stream, read.into())
}

/// Accepts a client's lane, and reads its first request. A client opens the lane before it makes a call.
async fn lane_with_request(connection: &mut s2n_quic::Connection) -> BidirectionalStream {
    let (mut lane, mut read) = accepted(connection).await;
    while read == [LANE] || !ends_with_frame(&read[1..]) {
        read.extend(receive(&mut lane).await);
    }
    lane
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_stops_unrequested_response_streams() {
    let mut server = wire::quic_server();
    let addr = server.local_addr().expect("bound");
    let serving = tokio::spawn(async move {
        let mut connection = server.accept().await.expect("a connection");
        let (mut control, _) = accepted(&mut connection).await;
        control.send(HELLO.to_vec().into()).await.expect("sent");
        let mut lane = lane_with_request(&mut connection).await;
        let mut uninvited = connection.open_send_stream().await.expect("a stream");
        let opening = [vec![0x04], frame(0x92, &lane.id().to_le_bytes()), frame(0x91, &[9, 0, 0, 0, 0, 0])].concat();
        uninvited.send(opening.into()).await.expect("sent");
        let fragment = Bytes::from(frame(0xa0, &[1; 60_000]));
        let mut sent = 0;
        // Sends each fragment after the previous one was acknowledged, so at most one is in transit when the client
        // stops reading.
        while uninvited.send(fragment.clone()).await.is_ok() && uninvited.flush().await.is_ok() {
            sent += fragment.len();
            assert!(sent < 3 << 20, "the client still reads");
        }
        lane.send(frame(0x91, &[0, 0, 0, 0, 0, 0, 0xc0]).into()).await.expect("the connection is still open");
        (connection, control, lane)
    });
    let config = ClientConfig::development()
        .with_unary_stream_count(1)
        .with_in_flight_probe_interval(None)
        .build()
        .expect("valid");
    let client = ProbeClient::connect(addr, config).await.expect("it says hello");
    client.wait().await.expect("a response");
    serving.await.expect("it was told to stop");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_discards_responses_to_cancelled_calls() {
    let mut server = wire::quic_server();
    let addr = server.local_addr().expect("bound");
    let (response_began, mut cancel) = tokio::sync::mpsc::channel(1);
    let serving = tokio::spawn(async move {
        let mut connection = server.accept().await.expect("a connection");
        let (mut control, _) = accepted(&mut connection).await;
        control.send(HELLO.to_vec().into()).await.expect("sent");
        let mut lane = lane_with_request(&mut connection).await;
        let mut response = connection.open_send_stream().await.expect("a stream");
        let head = [vec![0x04], frame(0x92, &lane.id().to_le_bytes()), frame(0x91, &[0; 6])].concat();
        response.send(head.into()).await.expect("sent");
        let fragment = Bytes::from(frame(0xa0, &[1; 60_000]));
        response.send(fragment.clone()).await.expect("sent");
        response_began.send(()).await.expect("the test waits");
        // The channel closes when the call is cancelled.
        response_began.closed().await;
        // This is more than the client would buffer.
        for _ in 0..50 {
            response.send(fragment.clone()).await.expect("the client still reads");
            response.flush().await.expect("the client still reads");
        }
        response.close().await.expect("the client has read everything");
        let mut read = Vec::new();
        while !read.ends_with(b"second") {
            read.extend(receive(&mut lane).await);
        }
        // The call id is followed by the timeout, the method, the flags and the message.
        let call_id = &read[read.len() - 23..][..4];
        let response = frame(0x91, &[call_id, &[0, 0]].concat());
        lane.send(response.into()).await.expect("the connection is still open");
        (connection, control, lane)
    });
    let config = ClientConfig::development()
        .with_unary_stream_count(1)
        .with_in_flight_probe_interval(None)
        .with_max_message_size(100_000);
    let client = rpcnet::Client::connect(addr, config.build().expect("valid")).await.expect("a connection");
    tokio::select! {
        _ = client.call("method", "first") => panic!("the response is incomplete"),
        began = cancel.recv() => began.expect("the test server still runs"),
    }
    drop(cancel);
    client.call("method", "second").await.expect("the next call succeeds");
    serving.await.expect("no panic");
}

/// A hello of protocol version 1 that does not announce credit.
static WITHOUT_CREDIT: [u8; 28] = {
    let mut hello = HELLO;
    hello[25] = 0;
    hello
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refuses_client_without_credit() {
    const CLOSED_FOR_VERSION: u64 = 2;
    let attacked = AttackedServer::start().await;
    // The field of the features is zero, or missing.
    for hello in [WITHOUT_CREDIT.to_vec(), frame(0x81, &HELLO[4..24])] {
        let mut connection = attacked.quic("rpcnet/1").await.expect("a handshake");
        let _control = opened(&mut connection, CONTROL, &hello).await;
        assert_eq!(close_code(connection).await, CLOSED_FOR_VERSION);
    }
    assert_eq!(attacked.server.monitor().refusals().find(|(_, count)| *count > 0), Some(("version", 2)));
    attacked.check_unaffected().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_refuses_server_without_credit() {
    let (addr, config, _liar) = faulty_server(&WITHOUT_CREDIT, Vec::new()).await;
    let error = ProbeClient::connect(addr, config).await.expect_err("no credit");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Protocol, Executed::No));
    assert!(error.to_string().contains("does not obey credit"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn version_mismatch_error_contains_the_servers_versions() {
    static NEWER: [u8; 28] = hello(2, 3);
    let (addr, config, _liar) = faulty_server(&NEWER, Vec::new()).await;
    let error = ProbeClient::connect(addr, config).await.expect_err("another version");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Protocol, Executed::No));
    assert!(error.to_string().contains("versions 2 to 3"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protocol_violations_of_a_server_fail_the_calls() {
    let nonsense = [
        vec![0xff; 32],
        frame(0x91, &[9, 0, 0, 0, 0, 0]), // a response to a call that nobody made
        frame(0x91, &[0; 3]),             // a response too short for its head
        request(0),                       // a request to a client
        vec![0x91, 0xff, 0xff, 0xff],     // a frame too long
    ];
    for bytes in nonsense {
        let (addr, config, _liar) = faulty_server(&HELLO, bytes.clone()).await;
        let client = ProbeClient::connect(addr, config).await.expect("it says hello");
        let error = client.wait().await.expect_err("no response");
        let error = error.rpc_error().expect("no application error");
        assert_eq!(error.kind(), ErrorKind::Protocol, "{bytes:02x?}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streaming_call_fails_if_the_server_sends_two_started_frames() {
    let mut server = wire::quic_server();
    let addr = server.local_addr().expect("bound");
    let _serving = tokio::spawn(async move {
        let mut connection = server.accept().await.expect("a connection");
        let (mut control, _) = accepted(&mut connection).await;
        control.send(HELLO.to_vec().into()).await.expect("sent");
        let lane = accepted(&mut connection).await;
        let (mut call, _) = accepted(&mut connection).await;
        call.send(frame(0x93, &[0]).repeat(2).into()).await.expect("sent");
        // The streams stay open until the test ends.
        std::future::pending::<()>().await;
        drop((connection, control, lane, call));
    });
    let config = ClientConfig::development().with_in_flight_probe_interval(None).build().expect("valid");
    let client = ProbeClient::connect(addr, config).await.expect("it says hello");
    let mut numbers = client.count(1).await.expect("the first frame is valid");
    let item = tokio::time::timeout(common::TEST_TIMEOUT, numbers.next()).await.expect("in time").expect("an item");
    assert_eq!(common::rpc(item).kind(), ErrorKind::Protocol);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn valid_response_before_a_protocol_violation_is_delivered() {
    let good_then_bad = [frame(0x91, &[0, 0, 0, 0, 0, 0, 0xc0]), frame(0x91, &[9, 0, 0, 0, 0, 0])].concat();
    let (addr, config, _liar) = faulty_server(&HELLO, good_then_bad).await;
    let client = ProbeClient::connect(addr, config).await.expect("it says hello");
    client.wait().await.expect("a valid response");
}

// The server answers both calls at once, and only a single thread always sends their requests together.
#[tokio::test(flavor = "current_thread")]
async fn undecodable_response_affects_only_its_own_call() {
    // Responses with the status "ok" to the client's first two calls. Only the first one has an invalid MessagePack
    // message.
    let answers = [frame(0x91, &[0, 0, 0, 0, 0, 0, 0xc1]), frame(0x91, &[1, 0, 0, 0, 0, 0, 0xc0])].concat();
    let (addr, config, _liar) = faulty_server(&HELLO, answers).await;
    let client = ProbeClient::connect(addr, config).await.expect("it says hello");
    let (first, second) = tokio::join!(client.wait(), client.wait());
    let error = first.expect_err("no value");
    assert_eq!(error.rpc_error().map(|error| error.kind()), Some(ErrorKind::Serialization));
    second.expect("nil is the unit value");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_error_contains_the_server_address() {
    let (server, _observer, _client) = serve(development().with_bind_addr(common::own_addr())).await;
    let addr = server.local_addr();
    server.shutdown_now().await;
    let config = ClientConfig::development().with_connect_timeout(Duration::from_millis(200)).build().expect("valid");
    let error = ProbeClient::connect(addr, config).await.expect_err("no server");
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
    assert!(error.to_string().contains(&addr.to_string()), "{error}");
}
