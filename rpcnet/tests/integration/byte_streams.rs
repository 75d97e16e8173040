//! Streams of bytes over bidirectional calls.

use std::{
    error::Error,
    future::{pending, ready},
    io,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use rpcnet::{Channel, HandlerError, Service, Target, prelude::*, stream, streaming::ByteStream};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional, duplex, split},
    sync::mpsc,
    time::{Instant, sleep, timeout},
};

type TestResult<T = ()> = Result<T, Box<dyn Error>>;

/// More than the queues of an in-process call hold.
const LARGE_BYTES: usize = 2 << 20;
const BUFFER_BYTES: usize = 64 << 10;

/// In virtual time, only a future that is blocked takes this long.
const BLOCKED: Duration = Duration::from_secs(10);

#[rpcnet::service]
trait Pipes {
    async fn pipe(&self, input: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, HandlerError>>;
}

type Run = dyn Fn(ByteStream) -> BoxFuture<'static, Result<(), HandlerError>> + Send + Sync;

struct Running(Box<Run>);

impl Pipes for Running {
    async fn pipe(&self, input: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, HandlerError>> {
        ByteStream::serve(input, &self.0)
    }
}

fn running<F>(handler: impl Fn(ByteStream) -> F + Send + Sync + 'static) -> Running
where
    F: Future<Output = Result<(), HandlerError>> + Send + 'static,
{
    Running(Box::new(move |stream| Box::pin(handler(stream))))
}

/// Returns a handler that passes its ends to the test.
fn passing_on() -> (Running, mpsc::UnboundedReceiver<ByteStream>) {
    let (sender, ends) = mpsc::unbounded_channel();
    (running(move |stream| ready(sender.send(stream).map_err(|_| HandlerError::unavailable("no test")))), ends)
}

/// Sends these items without a `ByteStream`.
struct Sending(&'static [&'static str]);

impl Pipes for Sending {
    async fn pipe(&self, _input: Streaming<Bytes>) -> impl Stream<Item = Result<Bytes, HandlerError>> {
        stream::iter(Vec::from_iter(self.0.iter().map(|item| Ok(Bytes::from(*item)))))
    }
}

async fn open(channel: impl Channel) -> TestResult<ByteStream> {
    let client = PipesClient::new(channel);
    Ok(ByteStream::open(|input| client.pipe(input)).await?)
}

async fn open_in_process(handler: Running) -> TestResult<ByteStream> {
    open(InProcess::new(PipesServer::new(handler))).await
}

/// Returns the caller's and the handler's end of an in-process call.
async fn pair() -> TestResult<(ByteStream, ByteStream)> {
    let (handler, mut ends) = passing_on();
    Ok((open_in_process(handler).await?, ends.recv().await.ok_or("no call")?))
}

/// Starts a server with the smallest message size that byte streams support.
async fn start(service: impl Service) -> TestResult<Arc<Server>> {
    let config = ServerConfig::without_tls().with_simulated_network().with_max_message_size(BUFFER_BYTES);
    Ok(Arc::new(Server::builder(config.build()?).service(service).start().await?))
}

async fn connect_to(target: Target) -> TestResult<Client> {
    Ok(Client::connect(target, ClientConfig::without_tls().with_simulated_network().build()?).await?)
}

async fn connect(server: &Arc<Server>) -> TestResult<Client> {
    let server = Arc::clone(server);
    connect_to(Target::from_streams("pipe", move || {
        let (near, far) = duplex(BUFFER_BYTES);
        ready(server.serve_stream(far, None, None).map(|()| near).map_err(io::Error::other))
    }))
    .await
}

async fn echo(stream: ByteStream) -> Result<(), HandlerError> {
    let (mut reader, mut writer) = split(stream);
    copy(&mut reader, &mut writer).await?;
    Ok(())
}

async fn read_all(stream: &mut (impl AsyncReadExt + Unpin)) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    stream.read_to_end(&mut data).await?;
    Ok(data)
}

async fn send(stream: &mut (impl AsyncWriteExt + Unpin), data: &[u8]) -> io::Result<()> {
    stream.write_all(data).await?;
    stream.shutdown().await
}

/// Returns data in which a lost or moved part shows.
fn large() -> Vec<u8> {
    (0..=250).cycle().take(LARGE_BYTES).collect()
}

fn kind_of_call(error: &io::Error) -> Option<ErrorKind> {
    error.get_ref()?.downcast_ref::<RpcError>().map(RpcError::kind)
}

#[tokio::test(start_paused = true)]
async fn either_end_closes_its_direction_first() -> TestResult {
    let (caller, handler) = pair().await?;
    let (other_caller, other_handler) = pair().await?;
    for (mut first, mut second) in [(caller, handler), (other_handler, other_caller)] {
        assert_eq!(first.write(b"").await?, 0);
        first.flush().await?;
        send(&mut first, b"question").await?;
        assert_eq!(first.write(b"more").await.expect_err("shut down").kind(), io::ErrorKind::BrokenPipe);
        assert_eq!(read_all(&mut second).await?, b"question");
        send(&mut second, b"answer").await?;
        assert_eq!(read_all(&mut first).await?, b"answer");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn writer_waits_for_the_reader() -> TestResult {
    let (mut caller, mut handler) = pair().await?;
    for end in [&mut caller, &mut handler] {
        timeout(BLOCKED, end.write_all(&large())).await.expect_err("nothing is read");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn handler_reads_while_its_responses_wait() -> TestResult {
    let handler = running(|stream| async move {
        let (mut reader, mut writer) = split(stream);
        let data = large();
        let (received, ()) = tokio::try_join!(read_all(&mut reader), send(&mut writer, &data))?;
        if received == data { Ok(()) } else { Err(HandlerError::invalid("other data")) }
    });
    let mut caller = open_in_process(handler).await?;
    timeout(BLOCKED, send(&mut caller, &large())).await??;
    assert!(read_all(&mut caller).await? == large());
    Ok(caller.finish().await?)
}

#[tokio::test(start_paused = true)]
async fn small_writes_are_joined_and_large_ones_split() -> TestResult {
    let handler = running(|mut stream| async move {
        for _ in 0..100 {
            stream.write_all(b"a").await?;
        }
        stream.flush().await?;
        stream.write_all(&[0; BUFFER_BYTES]).await?;
        Ok(())
    });
    let client = PipesClient::new(InProcess::new(PipesServer::new(handler)));
    let items = client.pipe(stream::pending::<Bytes>()).await?;
    let sizes: Vec<_> = items.map(|item| item.expect("an item").len()).collect().await;
    assert_eq!(sizes, [100, 63 << 10, 1 << 10, 0]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn data_of_a_handler_that_returns_arrives() -> TestResult {
    let handler = running(|mut stream| async move { Ok(stream.write_all(&large()).await?) });
    let mut caller = open_in_process(handler).await?;
    assert!(read_all(&mut caller).await? == large());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn caller_can_shut_down_but_not_write_after_the_handler_has_returned() -> TestResult {
    let handler = || running(|mut stream| async move { Ok(stream.write_all(&[1; BUFFER_BYTES]).await?) });
    let mut closing = open_in_process(handler()).await?;
    let mut writing = open_in_process(handler()).await?;
    sleep(BLOCKED).await;
    closing.shutdown().await?;
    assert_eq!(writing.write_all(&large()).await.expect_err("no reader").kind(), io::ErrorKind::BrokenPipe);
    for mut caller in [closing, writing] {
        assert!(read_all(&mut caller).await? == [1; BUFFER_BYTES]);
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn data_of_a_caller_that_shuts_down_and_drops_arrives() -> TestResult {
    let (handler, mut ends) = passing_on();
    let server = start(PipesServer::new(handler)).await?;
    let mut caller = open(connect(&server).await?).await?;
    send(&mut caller, b"last words").await?;
    drop(caller);
    let mut handler = ends.recv().await.ok_or("no call")?;
    sleep(BLOCKED).await;
    handler.write_all(&large()).await?;
    assert_eq!(read_all(&mut handler).await?, b"last words");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn call_of_a_dropped_caller_ends_after_a_minute() -> TestResult {
    let (mut caller, mut handler) = pair().await?;
    caller.shutdown().await?;
    drop(caller);
    let dropped_at = Instant::now();
    copy(&mut tokio::io::repeat(0), &mut handler).await.expect_err("cancelled");
    assert_eq!(dropped_at.elapsed().as_secs(), 60);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn end_that_is_dropped_without_a_shutdown_is_an_error_at_the_other() -> TestResult {
    let (caller, handler) = pair().await?;
    let (other_caller, other_handler) = pair().await?;
    // A handler that returns after the drop would shut down.
    sleep(BLOCKED).await;
    for (dropped, mut left) in [(caller, handler), (other_handler, other_caller)] {
        drop(dropped);
        read_all(&mut left).await.expect_err("cut");
        left.flush().await.expect_err("cut");
        left.shutdown().await.expect_err("cut");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn cancellation_drops_the_function_of_the_handler() -> TestResult {
    let (sender, mut guards) = mpsc::unbounded_channel();
    let handler = running(move |stream| {
        let (guard, dropped) = tokio::sync::oneshot::channel::<()>();
        sender.send(dropped).expect("the test waits");
        async move {
            let _kept = (stream, guard);
            pending().await
        }
    });
    drop(open_in_process(handler).await?);
    timeout(BLOCKED, guards.recv().await.ok_or("no call")?).await?.expect_err("dropped");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn responses_without_the_marker_are_an_error_after_their_data() -> TestResult {
    let mut caller = open(InProcess::new(PipesServer::new(Sending(&["a", "b"])))).await?;
    let mut data = Vec::new();
    let error = caller.read_to_end(&mut data).await.expect_err("no marker");
    assert_eq!((&data[..], kind_of_call(&error)), (&b"ab"[..], Some(ErrorKind::Truncated)));
    read_all(&mut caller).await.expect_err("the error stays");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn item_after_the_marker_is_an_error() -> TestResult {
    let caller = open(InProcess::new(PipesServer::new(Sending(&["", "a"])))).await?;
    assert_eq!(kind_of_call(&caller.finish().await.expect_err("a late item")), Some(ErrorKind::Protocol));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn requests_without_the_marker_are_an_error() -> TestResult {
    let (handler, mut ends) = passing_on();
    let client = PipesClient::new(InProcess::new(PipesServer::new(handler)));
    let _responses = client.pipe(stream::iter([Bytes::from("a")])).await?;
    let error = read_all(&mut ends.recv().await.ok_or("no call")?).await.expect_err("no marker");
    assert_eq!(kind_of_call(&error), Some(ErrorKind::Truncated));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn error_of_a_handler_reaches_a_reader_and_a_writer() -> TestResult {
    let handler = || {
        running(|mut stream| async move {
            stream.write_all(&[1; BUFFER_BYTES]).await?;
            Err(HandlerError::unavailable("the disk is full"))
        })
    };
    let of_read = read_all(&mut open_in_process(handler()).await?).await.expect_err("failed");
    let of_write = open_in_process(handler()).await?.write_all(&large()).await.expect_err("failed");
    for error in [of_read, of_write] {
        assert!(error.to_string().contains("the disk is full"), "{error}");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn finish_returns_an_error_that_follows_the_shutdown_of_the_handler() -> TestResult {
    let handler = running(|mut stream| async move {
        stream.shutdown().await?;
        read_all(&mut stream).await?;
        Err(HandlerError::invalid("wrong digest"))
    });
    let error = open_in_process(handler).await?.finish().await.expect_err("failed");
    assert!(error.to_string().contains("wrong digest"), "{error}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn panic_of_a_handler_fails_the_call() -> TestResult {
    crate::common::silence_panics();
    let handler = running(|mut stream| async move {
        stream.read_u8().await?;
        panic!("the handler was told to panic")
    });
    let mut caller = open_in_process(handler).await?;
    caller.write_u8(1).await?;
    assert_eq!(kind_of_call(&read_all(&mut caller).await.expect_err("failed")), Some(ErrorKind::Internal));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn stopped_server_is_an_error_for_a_reader_and_a_writer_in_different_tasks() -> TestResult {
    let (handler, _ends) = passing_on();
    let server = start(PipesServer::new(handler)).await?;
    let client = connect(&server).await?;
    let (mut reader, mut writer) = split(open(client.clone()).await?);
    let reading = tokio::spawn(async move { read_all(&mut reader).await });
    let writing = tokio::spawn(async move { copy(&mut tokio::io::repeat(0), &mut writer).await });
    sleep(Duration::from_secs(1)).await;
    server.shutdown_now().await;
    timeout(BLOCKED, reading).await??.expect_err("cut");
    timeout(BLOCKED, writing).await??.expect_err("cut");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn handler_that_returns_for_a_draining_server_does_not_end_the_data() -> TestResult {
    let handler = running(|stream| async move {
        Context::current().ok_or("no context")?.draining().await;
        drop(stream);
        Ok(())
    });
    let server = start(PipesServer::new(handler)).await?;
    let client = connect(&server).await?;
    let mut caller = open(client.clone()).await?;
    server.start_draining();
    timeout(BLOCKED, read_all(&mut caller)).await?.expect_err("cut");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn tunnel_passes_a_director() -> TestResult {
    let worker = start(PipesServer::new(running(echo))).await?;
    let director = start(PipesServer::forward(connect(&worker).await?)).await?;
    let client = connect(&director).await?;
    let mut caller = open(client.clone()).await?;
    let (application, mut socket) = duplex(BUFFER_BYTES);
    let (mut reader, mut writer) = split(application);
    let data = large();
    let tunnel = copy_bidirectional(&mut caller, &mut socket);
    let (_, (), echoed) = tokio::try_join!(tunnel, send(&mut writer, &data), read_all(&mut reader))?;
    assert!(echoed == data);
    Ok(caller.finish().await?)
}

#[tokio::test(start_paused = true)]
async fn connection_runs_over_a_byte_stream() -> TestResult {
    let inner = start(PipesServer::new(Sending(&["inner", ""]))).await?;
    let handler = running(move |stream| ready(inner.serve_stream(stream, None, None).map_err(HandlerError::from)));
    let outer = start(PipesServer::new(handler)).await?;
    let pipes = PipesClient::new(connect(&outer).await?);
    let target = Target::from_streams("tunnel", move || {
        let pipes = pipes.clone();
        async move { ByteStream::open(|input| pipes.pipe(input)).await.map_err(io::Error::other) }
    });
    let client = connect_to(target).await?;
    assert_eq!(read_all(&mut open(client.clone()).await?).await?, b"inner");
    Ok(())
}
