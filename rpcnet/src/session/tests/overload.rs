//! A caller that offers more calls than a server with a long receive buffer can answer.

use super::*;
use crate::Method;

const SERVICE_TIME: Duration = Duration::from_millis(10);
const CAPACITY: usize = 100;

/// Reads the requests of a lane at a fixed rate, and answers each of them.
async fn serve_slowly((_carrier, mut acceptor): Connected) {
    let (_receive, mut control) = acceptor.accept().await.expect("open").expect("the control stream");
    let mut out = BytesMut::new();
    Hello::new(4096, 1000).put(&mut out);
    control.send(out.split().freeze()).await.expect("room");
    let (receive, mut lane) = acceptor.accept().await.expect("open").expect("a lane");
    let mut frames = FrameReceiver::opened(receive);
    assert_eq!(frames.kind().await.expect("a kind"), StreamKind::Lane);
    while let Ok(Some(frame)) = frames.next().await {
        if frame.kind == FrameKind::Request {
            sleep(SERVICE_TIME).await;
            let (head, _) = RequestHead::read(frame.payload).expect("valid");
            ResponseHead::new(head.call_id, Status::Ok).put(&mut out, &[]);
            lane.send(out.split().freeze()).await.expect("room");
        }
    }
}

async fn typed_call(caller: Caller) -> Result<Bytes, RpcError> {
    const ECHO: &Method = &Method::new("echo", &[]);
    let mut call = UnaryCall::raw("echo", SECOND, false);
    call.method = Some(ECHO);
    caller.unary(&call, Raw(Bytes::new())).await?.into_result()
}

/// Offers a percentage of the capacity, and returns the successful calls as a percentage of the capacity.
async fn offer(caller: &Caller, percent: usize, seconds: usize) -> usize {
    let mut calls = Vec::new();
    for tick in 1..=seconds * CAPACITY {
        calls.resize_with(tick * percent / 100, || tokio::spawn(typed_call(caller.clone())));
        sleep(SERVICE_TIME).await;
    }
    let results = join_all(calls).await;
    100 * results.iter().filter(|result| matches!(result, Ok(Ok(_)))).count() / (seconds * CAPACITY)
}

#[tokio::test(start_paused = true)]
async fn overloaded_server_keeps_answering_in_time_and_recovers() {
    for percent in [150, 300, 600] {
        let [calling, serving] = memory::pair();
        tokio::spawn(serve_slowly(serving));
        let caller = Caller::open(calling).await;
        let successful = offer(&caller, percent, 60).await;
        assert!(successful >= 80, "{successful}% succeed at a load of {percent}%");
        assert_eq!(offer(&caller, 80, 2).await, 80);
    }
}
