//! Runs the windows against a client of h2, in virtual time.

use std::{error::Error, future::poll_fn, task::ready};

use h2::{SendStream, client::SendRequest};
use http_body_util::BodyExt;
use hyper::Request;
use tokio::{io::duplex, sync::mpsc};

use super::*;

type TestResult<T = ()> = Result<T, Box<dyn Error>>;

const MIB: usize = 1 << 20;
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection whose requests are all uploads.
struct Link {
    client: SendRequest<Bytes>,
    accepted: mpsc::UnboundedReceiver<Accepted>,
    /// The bytes that the windows have let the client send.
    sent: Arc<AtomicUsize>,
}

struct Accepted {
    body: UploadBody,
    eviction: Eviction,
    _reply: h2::server::SendResponse<Bytes>,
}

impl Link {
    async fn new(memory: &Arc<Account>) -> TestResult<Self> {
        let (near, far) = duplex(MIB);
        let (client, connection) = h2::client::handshake(near).await?;
        tokio::spawn(connection);
        let mut server = Windows::builder().handshake(far).await?;
        let mut windows = Windows::new(memory, STALL_TIMEOUT);
        let (sender, accepted) = mpsc::unbounded_channel();
        tokio::spawn(poll_fn(move |cx| {
            loop {
                windows.adjust(&mut server, cx);
                let Some(Ok((request, _reply))) = ready!(server.poll_accept(cx)) else { return Poll::Ready(()) };
                let (body, eviction) = windows.add_upload(request.into_body());
                drop(sender.send(Accepted { body, eviction, _reply }));
            }
        }));
        Ok(Self { client, accepted, sent: Arc::default() })
    }

    async fn open(&mut self) -> TestResult<(SendStream<Bytes>, Accepted)> {
        let (_, stream) = self.client.send_request(Request::post("http://gateway/").body(())?, false)?;
        Ok((stream, self.accepted.recv().await.ok_or("the connection has ended")?))
    }

    /// Starts endless uploads together, and waits until they are blocked.
    async fn flood(&mut self, uploads: usize) -> TestResult<Vec<Accepted>> {
        let mut opened = Vec::new();
        for _ in 0..uploads {
            opened.push(self.open().await?);
        }
        let start = |(stream, accepted)| {
            tokio::spawn(send_endlessly(stream, Arc::clone(&self.sent)));
            accepted
        };
        let accepted = opened.into_iter().map(start).collect();
        settle().await;
        Ok(accepted)
    }

    fn take_sent(&self) -> usize {
        self.sent.swap(0, Ordering::Relaxed)
    }
}

async fn send_endlessly(mut stream: SendStream<Bytes>, sent: Arc<AtomicUsize>) -> Option<()> {
    static FRAME: [u8; 16 * 1024] = [0; _];
    loop {
        stream.reserve_capacity(FRAME.len());
        while stream.capacity() == 0 {
            poll_fn(|cx| stream.poll_capacity(cx)).await?.ok()?;
        }
        let bytes = stream.capacity().min(FRAME.len());
        stream.send_data(Bytes::from_static(&FRAME[..bytes]), false).ok()?;
        sent.fetch_add(bytes, Ordering::Relaxed);
    }
}

/// Virtual time advances only when all tasks are blocked.
async fn settle() {
    sleep(Duration::from_millis(1)).await;
}

fn evicted(uploads: &[Accepted]) -> usize {
    uploads.iter().filter_map(|upload| upload.eviction.clone().happened().now_or_never()).count()
}

#[tokio::test(start_paused = true)]
async fn connections_hold_at_most_the_budget_and_their_initial_windows() -> TestResult {
    const BUDGET: usize = 10 * MIB;
    let memory = Account::for_everyone(BUDGET);
    let (mut first, mut second) = (Link::new(&memory).await?, Link::new(&memory).await?);
    let uploads = (first.flood(50).await?, second.flood(50).await?);
    let held = first.take_sent() + second.take_sent();
    assert!((BUDGET..=BUDGET + 2 * CONNECTION_BYTES).contains(&held), "{held}");
    drop(uploads);
    settle().await;
    assert!(memory.charge(BUDGET).is_ok());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn idle_streams_cost_no_memory_and_keep_the_windows_wide() -> TestResult {
    let memory = Account::for_everyone(MIB);
    let mut link = Link::new(&memory).await?;
    let mut idle = Vec::new();
    for _ in 0..1000 {
        idle.push(link.open().await?);
    }
    assert!(memory.charge(MIB).is_ok());
    let _upload = link.flood(1).await?;
    assert_eq!(link.take_sent(), WIDE_STREAM_BYTES as usize);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn windows_are_narrow_only_while_much_is_unread() -> TestResult {
    let mut link = Link::new(&Account::for_everyone(100 * MIB)).await?;
    let mut waiting = link.flood(20).await?;
    link.take_sent();
    waiting.extend(link.flood(1).await?);
    assert_eq!(link.take_sent(), NARROW_STREAM_BYTES as usize);
    drop(waiting);
    settle().await;
    link.take_sent();
    let _upload = link.flood(1).await?;
    assert_eq!(link.take_sent(), WIDE_STREAM_BYTES as usize);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn slow_readers_at_the_budget_are_not_evicted() -> TestResult {
    let mut link = Link::new(&Account::for_everyone(0)).await?;
    let mut uploads = link.flood(20).await?;
    let _idle = link.open().await?;
    for upload in &mut uploads {
        sleep(STALL_TIMEOUT / PATIENCE_DIVISOR / 2).await;
        upload.body.frame().await.ok_or("no data")??;
    }
    assert_eq!(evicted(&uploads), 0);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn paused_uploads_are_evicted_only_for_a_request_that_needs_data() -> TestResult {
    let mut link = Link::new(&Account::for_everyone(0)).await?;
    let uploads = link.flood(8).await?;
    sleep(10 * STALL_TIMEOUT).await;
    assert_eq!(evicted(&uploads), 0);
    let start = Instant::now();
    let mut newcomer = link.flood(1).await?.pop().ok_or("no upload")?;
    let mut bytes = 0;
    while bytes < 2 * CONNECTION_BYTES {
        bytes += newcomer.body.frame().await.ok_or("no data")??.into_data().unwrap_or_default().len();
        settle().await;
    }
    assert!(start.elapsed() < STALL_TIMEOUT / PATIENCE_DIVISOR);
    assert!((1..uploads.len()).contains(&evicted(&uploads)));
    Ok(())
}
