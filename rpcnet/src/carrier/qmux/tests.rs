//! Tests of QMux against frames that are written by hand, and of two ends in virtual time.

mod links;

use std::{future::poll_fn, io, pin::Pin, task::Waker, time::Duration};

use futures::future::BoxFuture;
use proptest::{prelude::*, test_runner::RngSeed};
use tokio::{
    io::{AsyncBufRead, AsyncRead, AsyncReadExt, AsyncWriteExt, DuplexStream, ReadBuf, duplex},
    time::{Instant, sleep},
};

use super::{
    batch::Batch,
    frame::{Frame, Violation},
    in_flight::Budget,
    record::RECORD_BYTES,
    *,
};
use crate::{
    ErrorKind, Executed,
    call::{Link, NO_ADDR},
    carrier::byte_stream::buffered,
};

const SMALL: Parameters =
    Parameters { idle_timeout_ms: 0, connection_window: 150, stream_windows: [100; 3], streams_max: [2, 0] };
const LARGE: Parameters = Parameters { connection_window: 1 << 30, stream_windows: [1 << 30; 3], ..SMALL };

fn encode(frames: &[Frame<'_>]) -> Vec<u8> {
    let mut batch = Batch::default();
    frames.iter().for_each(|frame| batch.put(*frame));
    batch.finish();
    batch.into_buffer()
}

fn data(id: u64, offset: u64, data: &[u8]) -> Frame<'_> {
    Frame::Stream { id, offset, data, is_last: false }
}

/// Returns a server that has exchanged its parameters with a client.
fn server(client: Parameters) -> Mux {
    let mut mux = Mux::new(true, SMALL);
    mux.receive(&encode(&[Frame::Parameters(client)]));
    transmit(&mut mux);
    mux
}

fn transmit(mux: &mut Mux) -> Vec<u8> {
    let mut batch = Batch::default();
    mux.transmit(&mut batch, Budget::of_batch(4 * RECORD_BYTES));
    mux.written();
    batch.into_buffer()
}

fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

#[test]
fn violations_close_the_connection_with_their_code() {
    let last = Frame::Stream { id: 0, offset: 0, data: b"ab", is_last: true };
    for (bytes, Violation(code, text)) in [
        (encode(&[data(0, 0, &[0; 101])]), Violation::FLOW_CONTROL),
        (encode(&[data(0, 0, &[0; 100]), data(4, 0, &[0; 51])]), Violation::FLOW_CONTROL),
        (encode(&[Frame::Reset { id: 0, final_size: 101 }]), Violation::FLOW_CONTROL),
        (encode(&[data(8, 0, b"a")]), Violation::STREAM_LIMIT),
        (encode(&[data(2, 0, b"a")]), Violation::STREAM_LIMIT),
        (encode(&[data(1, 0, b"a")]), Violation::STREAM_STATE),
        (encode(&[Frame::Stop { id: 2 }]), Violation::STREAM_STATE),
        (encode(&[data(0, 1, b"a")]), Violation::GAP),
        (encode(&[last, data(0, 2, b"c")]), Violation::FINAL_SIZE),
        (encode(&[last, Frame::Reset { id: 0, final_size: 1 }]), Violation::FINAL_SIZE),
        (encode(&[Frame::Parameters(SMALL)]), Violation::FIRST_FRAME),
        (encode(&[Frame::Ping(5), Frame::Ping(5)]), Violation::PING_NUMBER),
        (encode(&[Frame::Pong(0)]), Violation::PONG_NUMBER),
        (vec![1, 0x02], Violation::ENCODING),
        (vec![3, 0x0a, 0, 5], Violation::ENCODING),
        (vec![0x7f, 0xff], Violation::RECORD_SIZE),
    ] {
        let mut mux = server(SMALL);
        mux.receive(&bytes);
        let error = mux.check_open().expect_err(text);
        assert!(error.kind() == ErrorKind::Protocol && error.to_string().ends_with(text), "{text}: {error}");
        assert_eq!(mux.last_record(), encode(&[Frame::Close(Close::Transport(code))]));
    }
}

#[test]
fn first_frame_must_have_permitted_parameters() {
    let close_code = |frames: &[u8]| {
        let mut mux = Mux::new(true, SMALL);
        transmit(&mut mux);
        mux.receive(&[&[frames.len() as u8], frames].concat());
        // The code follows the size of the record and the type of the frame.
        mux.last_record().get(3).copied()
    };
    let parameters = |list: &[u8]| close_code(&[b"\xffQS0\r\n\r\n", &[list.len() as u8][..], list].concat());
    assert_eq!(close_code(&[0x10, 1]), Some(0x0a));
    for prohibited in [0x00, 0x02, 0x03].into_iter().chain(0x0a..=0x10) {
        assert_eq!(parameters(&[prohibited, 1, 0]), Some(0x08), "{prohibited}");
    }
    let record_size = |size: [u8; 2]| parameters(&[&b"\xc5\x71\xc5\x94\x29\xcd\x08\x45\x02"[..], &size].concat());
    assert_eq!(record_size([0x7f, 0xfd]), Some(0x08));
    assert_eq!(record_size([0x7f, 0xfe]), None);
    assert_eq!(parameters(&[0x1b, 1, 0xff]), None, "a reserved parameter");
}

#[test]
fn blocked_streams_take_turns_and_still_send_other_frames() {
    let mut mux = server(Parameters { connection_window: 0, ..LARGE });
    mux.receive(&encode(&[data(4, 0, b"")]));
    for id in [0, 4] {
        assert!(mux.poll_send(id, &mut ["abc".into()], &cx()).is_ready());
    }
    assert!(transmit(&mut mux).is_empty() && !mux.needs_driver());
    for (limit, frame) in [(1, data(0, 0, b"a")), (2, data(4, 0, b"a")), (3, data(0, 1, b"b"))] {
        mux.receive(&encode(&[Frame::MaxData(limit)]));
        assert_eq!(transmit(&mut mux), encode(&[frame]));
    }
    mux.drop_sending(0);
    assert_eq!(transmit(&mut mux), encode(&[Frame::Reset { id: 0, final_size: 2 }]));
}

#[test]
fn only_the_latest_of_many_pings_is_answered() {
    let mut mux = server(SMALL);
    (0..1000).for_each(|sequence| mux.receive(&encode(&[Frame::Ping(sequence)])));
    assert_eq!(transmit(&mut mux), encode(&[Frame::Pong(999)]));
}

#[test]
fn stopped_stream_returns_its_credit_once_the_peer_has_reset_it() {
    let mut mux = server(SMALL);
    mux.receive(&encode(&[data(0, 0, &[0; 40])]));
    mux.drop_receiving(0);
    mux.drop_sending(0);
    let reset = |final_size| Frame::Reset { id: 0, final_size };
    assert_eq!(transmit(&mut mux), encode(&[Frame::MaxData(190), Frame::Stop { id: 0 }, reset(0)]));
    mux.receive(&encode(&[data(0, 40, &[0; 10]), reset(70), Frame::MaxStreamData { id: 0, limit: 900 }]));
    assert_eq!(transmit(&mut mux), encode(&[Frame::MaxData(220), Frame::MaxStreams { kind: 0, limit: 3 }]));
    assert_eq!(mux.unread(), 0);
}

#[test]
fn data_waits_for_the_credit_of_its_stream_and_of_the_connection() {
    let mut mux = server(Parameters { connection_window: 5, stream_windows: [3; 3], ..SMALL });
    mux.receive(&encode(&[data(0, 0, b"")]));
    assert!(mux.poll_send(0, &mut ["abcd".into(), "efgh".into()], &cx()).is_ready());
    assert_eq!(transmit(&mut mux), encode(&[data(0, 0, b"abc")]));
    mux.receive(&encode(&[Frame::MaxStreamData { id: 0, limit: 100 }, Frame::MaxStreamData { id: 0, limit: 4 }]));
    assert_eq!((transmit(&mut mux), mux.unwritten(0)), (encode(&[data(0, 3, b"de")]), 3));
    mux.receive(&encode(&[Frame::MaxData(100)]));
    assert_eq!((transmit(&mut mux), mux.unwritten(0)), (encode(&[data(0, 5, b"fgh")]), 0));
}

#[test]
fn small_message_overtakes_a_large_one() {
    let mut mux = server(LARGE);
    mux.receive(&encode(&[data(4, 0, b"")]));
    assert!(mux.poll_send(0, &mut [vec![0; 1 << 20].into()], &cx()).is_ready());
    assert_eq!(transmit(&mut mux).len(), 4 * RECORD_BYTES);
    assert!(mux.poll_send(4, &mut ["small".into()], &cx()).is_ready());
    transmit(&mut mux);
    assert!(mux.unwritten(4) == 0 && mux.unwritten(0) > 0);
}

#[test]
fn data_before_the_end_of_a_stream_or_connection_is_delivered() {
    let drained = Frame::Close(Close::Application(CloseCode::Drained.number().into()));
    for (end, expected) in [
        (Frame::Reset { id: 0, final_size: 2 }, (ErrorKind::Truncated, Executed::Maybe)),
        (drained, (ErrorKind::Draining, Executed::No)),
    ] {
        let mut mux = server(SMALL);
        mux.receive(&encode(&[data(0, 0, b"ab"), end]));
        assert!(matches!(mux.poll_receive(0, &cx()), Poll::Ready(Ok(Some(chunk))) if chunk == "ab"));
        let Poll::Ready(Err(error)) = mux.poll_receive(0, &cx()) else { panic!("no error") };
        assert_eq!((error.kind(), error.executed()), expected);
    }
}

fn end(socket: DuplexStream, role: Role, keep_alive_interval: Option<Duration>) -> Connected {
    let settings = ConnectionSettings { keep_alive_interval, ..ConnectionSettings::default() };
    let (connected, task) = start(buffered(socket), RemoteEnd::new(Carrier::Stream, NO_ADDR), role, &settings);
    tokio::spawn(task.run(None));
    connected
}

fn pair(keep_alive_interval: Option<Duration>) -> [Connected; 2] {
    let (near, far) = duplex(1000);
    [end(near, Role::Client, keep_alive_interval), end(far, Role::Server { streams_max: 2 }, None)]
}

#[tokio::test(start_paused = true)]
async fn both_ends_can_send_more_than_the_socket_and_the_windows_hold() {
    let [(client, _), (_server, mut acceptor)] = pair(None);
    let message = Bytes::from_iter((0..1_200_000).map(|index| (index % 251) as u8));
    let exchange = async |(mut receive, mut send): Stream| {
        send.send(message.clone()).await.expect("open");
        send.finish().expect("open");
        let mut received = Vec::new();
        while let Some(chunk) = poll_fn(|cx| receive.poll_receive(cx)).await.expect("open") {
            received.extend_from_slice(&chunk);
        }
        assert!(received == message);
    };
    let accepted = async { exchange(acceptor.accept().await.expect("open").expect("a stream")).await };
    tokio::join!(exchange(client.open().await.expect("a stream")), accepted);
}

#[tokio::test(start_paused = true)]
async fn idle_connection_ends_unless_it_is_kept_alive() {
    let [_client, (_server, mut acceptor)] = pair(None);
    let start = Instant::now();
    assert!(acceptor.accept().await.is_err());
    assert_eq!(start.elapsed(), ConnectionSettings::default().idle_timeout);

    let [(client, _), _server] = pair(Some(Duration::from_secs(10)));
    sleep(Duration::from_secs(300)).await;
    assert!(client.close_reason().is_none());
}

#[tokio::test(start_paused = true)]
async fn silence_ends_a_local_connection_only_if_an_end_has_a_timeout() {
    for (have_defaults, stays_open) in [([true, true], true), ([false, true], false), ([true, false], false)] {
        let (near, far) = duplex(1000);
        let ends = [(near, Role::Client, have_defaults[0]), (far, Role::Server { streams_max: 2 }, have_defaults[1])];
        let ends = ends.map(|(socket, role, has_default_idle_timeout)| {
            let settings = ConnectionSettings { has_default_idle_timeout, ..ConnectionSettings::default() };
            let (connected, task) = start(buffered(socket), RemoteEnd::new(Carrier::Unix, NO_ADDR), role, &settings);
            tokio::spawn(task.run(None));
            connected
        });
        sleep(Duration::from_hours(48)).await;
        assert_eq!(ends.map(|(end, _)| end.close_reason().is_none()), [stays_open; 2], "{have_defaults:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn stream_is_not_written_after_it_has_failed() {
    /// Has the one error that it returns.
    struct FailsOnce(Option<io::Error>);

    impl tokio::io::AsyncWrite for FailsOnce {
        fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(Err(self.0.take().expect("no write after the failure")))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    let (near, far) = duplex(1000);
    let socket = buffered(tokio::io::join(near, FailsOnce(Some(io::ErrorKind::BrokenPipe.into()))));
    let peer = RemoteEnd::new(Carrier::Unix, NO_ADDR);
    let ((connection, _acceptor), task) = start(socket, peer, Role::Client, &ConnectionSettings::default());
    let task = tokio::spawn(task.run(None));
    sleep(Duration::from_secs(1)).await;
    drop(far);
    task.await.expect("no panic");
    assert!(connection.close_reason().is_some());
}

#[test]
fn text_on_the_stream_ends_the_connection_at_once() {
    for text in ["compiling\n", "Done.\n", "error: no such file\n"] {
        let mut mux = server(SMALL);
        mux.receive(text.as_bytes());
        assert_eq!(mux.end.as_ref().map(|error| error.kind()), Some(ErrorKind::Protocol), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_websocket_servers_ping_by_default() {
    for (carrier, has_default_keep_alive, stays_open) in
        [(Carrier::WebSocket, true, true), (Carrier::WebSocket, false, false), (Carrier::Tcp, true, false)]
    {
        let (near, far) = duplex(1000);
        let (client, _) = end(near, Role::Client, None);
        let settings = ConnectionSettings { has_default_keep_alive, ..ConnectionSettings::default() };
        let (_server, task) =
            start(buffered(far), RemoteEnd::new(carrier, NO_ADDR), Role::Server { streams_max: 2 }, &settings);
        tokio::spawn(task.run(None));
        sleep(Duration::from_secs(300)).await;
        assert_eq!(client.close_reason().is_none(), stays_open, "{carrier} {has_default_keep_alive}");
    }
}

#[tokio::test(start_paused = true)]
async fn asking_for_the_close_reason_sends_nothing() {
    let [(client, _), (server, _)] = pair(None);
    sleep(Duration::from_secs(1)).await;
    let heard = server.path().heard();
    assert!(client.close_reason().is_none());
    sleep(Duration::from_secs(1)).await;
    assert_eq!(server.path().heard(), heard);
}

#[tokio::test(start_paused = true)]
async fn bytes_of_an_incomplete_outer_record_are_life() {
    let (mut near, far) = duplex(1000);
    // This layer passes nothing on, like TLS before the end of a record.
    let (mut reader, writer) = tokio::io::split(buffered(far));
    let swallowed = async move { drop(tokio::io::copy(&mut reader, &mut tokio::io::sink()).await) };
    let socket = Box::pin(tokio::io::join(Never(Box::pin(swallowed)), writer));
    let settings = ConnectionSettings::default();
    let ((server, _), task) =
        start(socket, RemoteEnd::new(Carrier::Tcp, NO_ADDR), Role::Server { streams_max: 2 }, &settings);
    tokio::spawn(task.run(None));
    assert!(near.read(&mut [0; 1000]).await.expect("the parameters") > 0);
    for heard in 1..=5 {
        near.write_all(&[0; 1000]).await.expect("open");
        sleep(settings.idle_timeout / 2).await;
        assert_eq!(server.path().heard(), heard);
    }
    assert!(server.close_reason().is_none());
    assert!(near.read(&mut [0; 1000]).await.expect("a sign of life") > 0);
}

/// A reader that polls a future, and never has data.
struct Never(BoxFuture<'static, ()>);

impl AsyncRead for Never {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().poll(cx).map(Ok)
    }
}

impl AsyncBufRead for Never {
    fn poll_fill_buf(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<&[u8]>> {
        self.0.as_mut().poll(cx).map(|()| Ok(&[][..]))
    }

    fn consume(self: Pin<&mut Self>, _: usize) {}
}

#[test]
fn one_delayed_ping_hardly_changes_the_round_trip_time() {
    let rtt = Duration::from_millis(40);
    let path = Path::of_byte_stream(false);
    path.record_round_trip(rtt);
    path.record_round_trip(Duration::from_secs(20));
    assert!(path.smoothed_rtt() < 3 * rtt);
}

#[tokio::test(start_paused = true)]
async fn data_that_was_not_written_before_closing_never_leaves() {
    let (near, mut far) = duplex(1000);
    let (client, _) = end(near, Role::Client, None);
    far.write_all(&encode(&[Frame::Parameters(SMALL)])).await.expect("open");
    assert!(far.read(&mut [0; 1000]).await.expect("the parameters") > 0);
    let (_receive, mut send) = client.open().await.expect("a stream");
    let sent = client.path().sent();
    send.send("request".into()).await.expect("open");
    client.close(CloseCode::Done);
    let mut received = Vec::new();
    far.read_to_end(&mut received).await.expect("a regular end");
    assert!(received.ends_with(&encode(&[Frame::Close(Close::Application(0))])));
    assert!(client.path().sent() == sent && !received.windows(7).any(|bytes| bytes == b"request"));
}

#[tokio::test(start_paused = true)]
async fn first_data_of_a_client_does_not_wait_for_the_servers_parameters() {
    let (near, mut far) = duplex(1000);
    let (client, _) = end(near, Role::Client, None);
    let (_receive, mut send) = client.open().await.expect("a stream");
    send.send("hello".into()).await.expect("open");
    let mut received = [0; 1000];
    let length = far.read(&mut received).await.expect("the first batch");
    assert!(received[..length].windows(5).any(|bytes| bytes == b"hello"));
}

#[tokio::test(start_paused = true)]
async fn receiver_of_a_slow_upload_shows_that_it_is_alive() {
    let (mut near, far) = duplex(1000);
    let _server = end(far, Role::Server { streams_max: 2 }, None);
    near.write_all(&encode(&[Frame::Parameters(SMALL)])).await.expect("open");
    assert!(near.read(&mut [0; 1000]).await.expect("the parameters") > 0);
    for piece in encode(&[data(0, 0, &[0; 10_000])]).chunks(500) {
        near.write_all(piece).await.expect("open");
        sleep(Duration::from_millis(50)).await;
    }
    let start = Instant::now();
    assert!(near.read(&mut [0; 1000]).await.expect("a ping") > 0 && start.elapsed().is_zero());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn connection_handles_arbitrary_frames(
        start in any::<[u8; 2]>(),
        records in prop::collection::vec((0..0x18_u8, prop::collection::vec(0..9_u8, 1..6)), 0..30),
    ) {
        let records = records.iter().flat_map(|(kind, rest)| [&[rest.len() as u8 + 1, *kind], &rest[..]].concat());
        fuzzing::records(&start.into_iter().chain(records).collect::<Vec<_>>());
    }
}
