//! Tests of two ends on a link whose queues hold megabytes, as a proxy with large buffers does.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use futures::FutureExt;
use tokio::{
    io::{ReadHalf, WriteHalf, split},
    sync::mpsc::unbounded_channel,
    time::sleep_until,
};

use super::*;
use crate::carrier::{Acceptor, Connection, byte_stream::BUFFER_BYTES};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// One direction of a link.
struct Direction {
    bytes_per_second: AtomicU64,
    delay_ms: AtomicU64,
    queue_bytes: AtomicU64,
}

impl Direction {
    fn new(kbit: u64, delay_ms: u64) -> Arc<Self> {
        Arc::new(Self {
            bytes_per_second: (kbit * 125).into(),
            delay_ms: delay_ms.into(),
            queue_bytes: (8 << 20).into(),
        })
    }

    async fn carry(self: Arc<Self>, mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>) {
        let (queue, mut queued) = unbounded_channel();
        let take = async move {
            let mut free_at = Instant::now();
            let mut packet = [0; 1500];
            while let Ok(length @ 1..) = from.read(&mut packet).await {
                let duration_of = |bytes| SECOND.mul_f64(bytes as f64 / self.bytes_per_second.load(Relaxed) as f64);
                free_at = free_at.max(Instant::now()) + duration_of(length as u64);
                let arrival = free_at + Duration::from_millis(self.delay_ms.load(Relaxed));
                queue.send((arrival, packet[..length].to_vec())).expect("open");
                if let Some(excess) =
                    (free_at - Instant::now()).checked_sub(duration_of(self.queue_bytes.load(Relaxed)))
                {
                    sleep(excess).await;
                }
            }
        };
        let deliver = async {
            while let Some((arrival, packet)) = queued.recv().await {
                sleep_until(arrival).await;
                let _ = to.write_all(&packet).await;
            }
        };
        tokio::join!(take, deliver);
    }
}

fn connect(up: &Arc<Direction>, down: &Arc<Direction>) -> [Connected; 2] {
    let [(client, near), (server, far)] = [(); 2].map(|()| duplex(1500));
    let [(from_client, to_client), (from_server, to_server)] = [near, far].map(split);
    tokio::spawn(Arc::clone(up).carry(from_client, to_server));
    tokio::spawn(Arc::clone(down).carry(from_server, to_client));
    [end(client, Role::Client, None), end(server, Role::Server { streams_max: 8 }, None)]
}

/// Sends endless data from the client to the server, or back. Returns the number of bytes that have arrived.
async fn flood(client: &Connection, acceptor: &mut Acceptor, is_upload: bool) -> Arc<AtomicUsize> {
    let mut near = client.open().await.expect("a stream");
    near.1.send("start".into()).await.expect("open");
    let far = acceptor.accept().await.expect("open").expect("a stream");
    let (mut sender, mut receiver) = if is_upload { (near, far) } else { (far, near) };
    let arrived = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&arrived);
    tokio::spawn(async move { while sender.1.send(vec![0; 1 << 16].into()).await.is_ok() {} });
    tokio::spawn(async move {
        while let Ok(Some(chunk)) = poll_fn(|cx| receiver.0.poll_receive(cx)).await {
            counter.fetch_add(chunk.len(), Relaxed);
        }
    });
    arrived
}

/// Returns the rate of the next five seconds, in kbit/s.
async fn kbit(arrived: &AtomicUsize) -> u64 {
    let before = arrived.load(Relaxed);
    sleep(5 * SECOND).await;
    (arrived.load(Relaxed) - before) as u64 / 5 / 125
}

#[tokio::test(start_paused = true)]
async fn small_message_waits_briefly_behind_a_large_one_that_fills_the_link() {
    for (rate, delay_ms) in [(48, 25), (64, 300), (256, 300), (1000, 20), (20_000, 50)] {
        let [(client, _), (_server, mut acceptor)] =
            connect(&Direction::new(rate, delay_ms), &Direction::new(rate, delay_ms));
        let arrived = flood(&client, &mut acceptor, true).await;
        sleep(10 * SECOND).await;
        let measured = kbit(&arrived).await;
        assert!(measured >= rate * 9 / 10, "{measured} of {rate} kbit/s");

        let start = Instant::now();
        let (_receive, mut send) = client.open().await.expect("a stream");
        send.send("small".into()).await.expect("open");
        acceptor.accept().await.expect("open");
        assert!(start.elapsed() < 1500 * MS + 4 * delay_ms as u32 * MS, "{:?} at {rate} kbit/s", start.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn fast_link_is_filled_sooner_than_by_tcp() {
    let [(client, _), (_server, mut acceptor)] =
        connect(&Direction::new(1_000_000, 50), &Direction::new(1_000_000, 50));
    let arrived = flood(&client, &mut acceptor, true).await;
    // TCP sends 15 kB in the first round trip, and twice as much in each further one.
    for round_trips in 2..=6 {
        sleep(101 * MS).await;
        assert!(arrived.load(Relaxed) >= 15_000 * ((1 << (round_trips - 1)) - 1), "{arrived:?} after {round_trips}");
    }
}

#[tokio::test(start_paused = true)]
async fn rate_follows_a_link_that_changes() {
    let up = Direction::new(64, 10);
    let [(client, _), (_server, mut acceptor)] = connect(&up, &Direction::new(1000, 10));
    let arrived = flood(&client, &mut acceptor, true).await;
    sleep(10 * SECOND).await;
    up.bytes_per_second.store(1000 * 125, Relaxed);
    sleep(SECOND).await;
    assert!(kbit(&arrived).await >= 900);
    up.delay_ms.store(1000, Relaxed);
    sleep(30 * SECOND).await;
    assert!(kbit(&arrived).await >= 900, "a longer path is no queue");
}

#[tokio::test(start_paused = true)]
async fn slow_upload_does_not_slow_a_download() {
    let [up, down] = [500, 2000].map(|rate| Direction::new(rate, 20));
    // This is the limit of a socket's unsent data.
    up.queue_bytes.store(BUFFER_BYTES as u64, Relaxed);
    down.queue_bytes.store(BUFFER_BYTES as u64, Relaxed);
    let [(client, _), (_server, mut acceptor)] = connect(&up, &down);
    let uploaded = flood(&client, &mut acceptor, true).await;
    let downloaded = flood(&client, &mut acceptor, false).await;
    sleep(10 * SECOND).await;
    let (up, down) = tokio::join!(kbit(&uploaded), kbit(&downloaded));
    assert!(up >= 450 && down >= 1800, "{up} and {down} kbit/s");
}

#[tokio::test(start_paused = true)]
async fn data_is_delivered_only_when_it_has_arrived() {
    let [(client, _), (server, mut acceptor)] = connect(&Direction::new(48, 25), &Direction::new(48, 25));
    let (_receive, mut send) = client.open().await.expect("a stream");
    send.send(vec![0; 12_000].into()).await.expect("open");
    send.acknowledged().await;
    send.confirm_delivery().await;
    let _accepted = acceptor.accept().now_or_never().expect("the stream has arrived");
    assert_eq!(server.unread_bytes(), 12_000);
}
