//! Callers that announce credit, and then stop sending or reading.

use super::*;
use crate::{
    limits::{Accounts, STREAM_BYTES, ServerLimits},
    wire::{Flow, bytes_frame, put_frame},
};

const STALL_TIMEOUT: Duration = Duration::from_secs(30);
const BUDGET_BYTES: usize = 400_000;
const MESSAGE_BYTES: usize = 90_000;
/// More than stalled calls may keep in a shortage, and small enough for a lane.
const PART_BYTES: usize = 50_000;

/// A server with a small budget, and a caller whose streams are written by hand.
struct Staller {
    served: Served,
    connection: Connected,
    streams: Vec<carrier::Stream>,
}

impl Staller {
    async fn connect() -> Self {
        let [connection, serving] = carrier::memory_pair();
        let served = Served::start_with(serving, |host| {
            let (message_bytes_max, memory_budget) = (Some(BUDGET_BYTES / 4), Some(BUDGET_BYTES));
            let limits = ServerLimits { message_bytes_max, memory_budget, ..ServerLimits::default() };
            host.accounts = Arc::new(Accounts::new(limits, 1));
            let ignore = |requests: Streaming<Bytes>| async move {
                let _unread = requests;
                Ok(stream::iter([pending::<Result<Bytes, RpcError>>().await]))
            };
            let router = Arc::get_mut(&mut host.router).expect("not shared yet");
            router.add_raw_streaming("ignore".into(), ignore, Arc::new(())).expect("a new method");
        });
        Self { served, streams: vec![greet(&connection.0).await], connection }
    }

    async fn open(&mut self, kind: StreamKind, bytes: &[u8]) {
        let (receive, mut send) = self.connection.0.open().await.expect("a stream");
        send.send([&[kind.byte()], bytes].concat().into()).await.expect("room");
        self.streams.push((receive, send));
        settle().await;
    }

    /// Lets the calls of another client wait for memory for two stall timeouts. All of them must succeed.
    async fn serve_a_bystander_in_a_shortage(&self) {
        const CALLS: usize = 8;
        let [(bystander, _acceptor), (carrier, acceptor)] = carrier::memory_pair();
        let session = Session::new(&self.served.host, &carrier, None, None, None);
        tokio::spawn(async move { session.serve(acceptor, pending()).await });
        let _control = greet(&bystander).await;
        let mut uploads = Vec::new();
        for _ in 0..CALLS {
            let (receive, mut send) = bystander.open().await.expect("a stream");
            send.send(vec![StreamKind::Call.byte()].into()).await.expect("room");
            send.send(request("wait", Flow::Waiting(MESSAGE_BYTES as u32), &[]).freeze()).await.expect("room");
            uploads.push(tokio::spawn(async move {
                let mut frames = FrameReceiver::opened(receive);
                frames.payload_of(FrameKind::Continue).await.expect("memory");
                send.message(vec![7; MESSAGE_BYTES].into()).await.expect("room");
                let head = frames.payload_of(FrameKind::Response).await.expect("a response");
                frames.next_message(MESSAGE_BYTES, |_| Ok(())).await.expect("a message");
                ResponseHead::read(head).expect("valid").0.status
            }));
        }
        sleep(2 * STALL_TIMEOUT).await;
        assert!(self.served.memory() <= BUDGET_BYTES * 3 / 2, "{} bytes", self.served.memory());
        self.served.release.add_permits(CALLS);
        for upload in uploads {
            assert_eq!(upload.await.expect("no panic"), Status::Ok);
        }
        sleep(SECOND).await;
    }

    /// Checks that the stalled call keeps its memory until others need it.
    async fn loses_its_memory_only_in_a_shortage(self) {
        sleep(4 * STALL_TIMEOUT).await;
        assert!(self.served.memory() >= PART_BYTES * 9 / 10, "{} bytes", self.served.memory());
        assert!(!self.served.task.is_finished());
        self.serve_a_bystander_in_a_shortage().await;
        assert!(self.served.memory() <= STREAM_BYTES, "only an unread refusal may remain: {}", self.served.memory());
    }

    async fn gets_disconnected_after_the_stall_timeout(self, case: &str) {
        sleep(STALL_TIMEOUT - SECOND).await;
        assert!(!self.served.task.is_finished(), "{case}");
        sleep(2 * SECOND).await;
        assert!(self.served.task.is_finished(), "{case}");
        assert_eq!(self.served.memory(), 0, "{case}");
    }
}

/// Opens the control stream, and sends a hello that permits large responses.
async fn greet(connection: &carrier::Connection) -> carrier::Stream {
    let (receive, mut control) = connection.open().await.expect("a stream");
    let mut hello = BytesMut::from(&[StreamKind::Control.byte()][..]);
    Hello::new(0, u64::MAX).with_credit(false).put(&mut hello);
    control.send(hello.freeze()).await.expect("room");
    settle().await;
    (receive, control)
}

fn request(method: &str, flow: Flow, message: &[u8]) -> BytesMut {
    let mut head = RequestHead::new(0, 0, method_id(method));
    head.fields.flow = flow;
    let mut frame = BytesMut::new();
    head.put(&mut frame, message);
    frame
}

#[tokio::test(start_paused = true)]
async fn caller_that_stalls_within_a_large_request_is_cancelled() {
    for flow in [Flow::Size(MESSAGE_BYTES as u32), Flow::Waiting(MESSAGE_BYTES as u32), Flow::None] {
        let mut staller = Staller::connect().await;
        let mut bytes = request("echo", flow, &[]);
        put_frame(&mut bytes, FrameKind::Fragment, &[7; PART_BYTES]);
        staller.open(StreamKind::Call, &bytes).await;
        staller.loses_its_memory_only_in_a_shortage().await;
    }
}

#[tokio::test(start_paused = true)]
async fn caller_that_stalls_within_a_streamed_message_leaves_memory_for_others() {
    for is_announced in [true, false] {
        let mut staller = Staller::connect().await;
        let mut bytes = request("relay", Flow::None, &[]);
        if is_announced {
            bytes.extend_from_slice(&bytes_frame(FrameKind::Size, MESSAGE_BYTES));
        }
        put_frame(&mut bytes, FrameKind::Fragment, &[7; PART_BYTES]);
        staller.open(StreamKind::Streaming, &bytes).await;
        sleep(4 * STALL_TIMEOUT).await;
        assert_eq!(staller.served.used(Resource::Calls), 1);
        // Data ahead of a handler has a limit of its own, so no call waits for it.
        staller.serve_a_bystander_in_a_shortage().await;
        assert!(staller.served.memory() <= BUDGET_BYTES / 2, "{} bytes", staller.served.memory());
    }
}

#[tokio::test(start_paused = true)]
async fn caller_that_stalls_within_a_request_on_a_lane_is_disconnected() {
    let mut staller = Staller::connect().await;
    staller.open(StreamKind::Lane, &request("echo", Flow::None, &[7; PART_BYTES + 1000])[..PART_BYTES]).await;
    staller.loses_its_memory_only_in_a_shortage().await;
}

#[tokio::test(start_paused = true)]
async fn caller_that_never_reads_a_response_loses_it() {
    let on_a_lane = request("echo", Flow::None, &[7; PART_BYTES]);
    let mut on_its_stream = request("echo", Flow::Size(PART_BYTES as u32), &[]);
    put_frame(&mut on_its_stream, FrameKind::Message, &[7; PART_BYTES]);
    for (kind, bytes) in [(StreamKind::Lane, on_a_lane), (StreamKind::Call, on_its_stream)] {
        let mut staller = Staller::connect().await;
        staller.open(kind, &bytes).await;
        staller.loses_its_memory_only_in_a_shortage().await;
    }
}

#[tokio::test(start_paused = true)]
async fn caller_is_not_cancelled_for_a_slow_handler() {
    let mut staller = Staller::connect().await;
    let mut bytes = request("ignore", Flow::None, &[]);
    bytes.extend_from_slice(&bytes_frame(FrameKind::Size, PART_BYTES));
    put_frame(&mut bytes, FrameKind::Message, &[7; PART_BYTES]);
    staller.open(StreamKind::Streaming, &bytes).await;
    staller.serve_a_bystander_in_a_shortage().await;
    assert_eq!(staller.served.used(Resource::Calls), 1);
}

#[tokio::test(start_paused = true)]
async fn caller_that_stalls_before_the_end_of_a_head_is_disconnected() {
    let head = request("echo", Flow::None, &[]);
    for kind in [StreamKind::Call, StreamKind::Streaming] {
        for (case, bytes) in [("no head", &head[..0]), ("a part of a head", &head[..10])] {
            let mut staller = Staller::connect().await;
            staller.open(kind, bytes).await;
            staller.gets_disconnected_after_the_stall_timeout(case).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn caller_that_stalls_after_a_head_holds_only_a_call() {
    let mut staller = Staller::connect().await;
    staller.open(StreamKind::Call, &request("echo", Flow::None, &[])).await;
    assert_eq!((staller.served.used(Resource::Calls), staller.served.memory()), (1, 1));
    staller.serve_a_bystander_in_a_shortage().await;
}

#[tokio::test(start_paused = true)]
async fn caller_that_opens_a_stream_without_data_is_disconnected() {
    let staller = Staller::connect().await;
    let _silent = staller.connection.0.open().await.expect("a stream");
    staller.gets_disconnected_after_the_stall_timeout("no data").await;
}

#[tokio::test(start_paused = true)]
async fn caller_that_finishes_a_lane_without_reading_it_is_disconnected() {
    let mut staller = Staller::connect().await;
    staller.open(StreamKind::Lane, &request("echo", Flow::None, &[7; PART_BYTES])).await;
    staller.streams[1].1.finish().expect("it is open");
    staller.gets_disconnected_after_the_stall_timeout("a finished lane").await;
}
