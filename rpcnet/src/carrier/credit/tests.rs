use proptest::prelude::*;

use super::*;
use crate::{
    call::Recipient,
    carrier::Windows,
    wire::{FIRST_CREDIT_BYTES, HEADER_BYTES},
};

const WINDOW: usize = 1 << 20;
const CONNECTION_WINDOW: usize = 18 * WINDOW;
const WINDOWS: Windows = Windows { connection: CONNECTION_WINDOW as u64, stream: WINDOW as u64, stream_max: 4 << 20 };

/// A sender that records its highest limit.
#[derive(Default)]
struct Limit(Mutex<u64>);

impl Sender for Limit {
    fn on_grant(&self, grant: Grant) {
        let mut limit = self.0.lock();
        *limit = grant.limit.max(*limit);
    }
}

fn subscribe(credits: &Arc<Credits>, stream: u64) -> (Arc<Limit>, Option<Subscription>) {
    let limit = Arc::<Limit>::default();
    let subscription = credits.subscribe(stream, Arc::downgrade(&limit) as _);
    (limit, subscription)
}

fn grant(stream: u64, limit: u64) -> Grant {
    Grant::new(stream, limit)
}

#[test]
fn unsent_grants_of_a_stream_are_merged() {
    let credits = Credits::default();
    credits.send(Grant { is_awaited: true, ..grant(4, 200) });
    credits.send(grant(4, 0));
    let mut out = BytesMut::new();
    credits.put_due(&mut out);
    assert_eq!(Grant::read(&out[HEADER_BYTES..]), Ok(Grant { is_awaited: true, ..grant(4, 200) }));
    assert_eq!((out.len(), credits.due_count()), (HEADER_BYTES + 17, 0));
}

#[test]
fn one_stream_at_a_time_uses_the_allowance() {
    let credits = Arc::<Credits>::default();
    let [first, second, third] = [4, 8, 12].map(|stream| subscribe(&credits, stream).1.expect("open"));
    assert_eq!(first.borrow_allowance(10), None);
    credits.set_allowance(1000);
    assert_eq!([first.borrow_allowance(10), second.borrow_allowance(10)], [Some(1000), None]);
    credits.on_grant(grant(4, 999));
    assert_eq!(second.borrow_allowance(10), None);
    credits.on_grant(grant(4, 1000));
    assert_eq!([second.borrow_allowance(10), third.borrow_allowance(10)], [Some(1000), None]);
    drop(second);
    assert_eq!(third.borrow_allowance(10), Some(1000));
}

#[test]
fn no_sender_waits_for_credit_after_the_connection_has_ended() {
    let credits = Arc::<Credits>::default();
    let (limit, _subscription) = subscribe(&credits, 4);
    credits.close();
    assert_eq!(*limit.0.lock(), u64::MAX);
    assert!(subscribe(&credits, 8).1.is_none());
}

proptest! {
    #[test]
    fn unread_streams_leave_room_in_the_connection_for_those_that_are_read(
        reads in prop::collection::vec((0..100_usize, 1..WINDOW), 0..500),
    ) {
        let credits = Arc::<Credits>::default();
        let pool = WindowPool::new(CONNECTION_WINDOW);
        let new = |stream| Receiver::new(&credits, (stream, 0), pool.window(None), WINDOWS, std::time::Duration::ZERO);
        let mut streams: Vec<_> = (0..100).map(new).collect();
        for (index, bytes) in reads {
            let stream = &mut streams[index];
            stream.on_read(bytes.min(stream.outstanding()));
            prop_assert!(stream.outstanding() >= FIRST_CREDIT_BYTES / 2, "a stream that is read always gets credit");
            let outstanding: usize = streams.iter().map(Receiver::outstanding).sum();
            prop_assert!(outstanding <= CONNECTION_WINDOW * 5 / 8 + streams.len() * FIRST_CREDIT_BYTES);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_streams_return_their_windows_when_these_are_scarce() {
    let (receiving, sending) = (Arc::<Credits>::default(), Arc::<Credits>::default());
    let pool = WindowPool::new(CONNECTION_WINDOW);
    let mut streams = Vec::new();
    while pool.is_plentiful() {
        let id = streams.len() as u64;
        let mut receiver = Receiver::new(&receiving, (id, 0), pool.window(None), WINDOWS, Duration::ZERO);
        receiver.open();
        let recipient = Recipient::Remote { limit: Some(receiver.window() as u64) };
        let queue = Arc::new(MessageQueue::of_responses(WINDOW, recipient, None));
        streams.push((sending.subscribe(id, Arc::downgrade(&queue) as _), queue, receiver));
    }
    streams[0].2.ask_for_credit();
    let mut out = BytesMut::new();
    receiving.put_due(&mut out);
    sending.on_grant(Grant::read(&out.split()[HEADER_BYTES..]).expect("a grant"));
    while tokio::time::timeout(Duration::from_secs(60), sending.due()).await.is_ok() {
        sending.put_due(&mut out);
    }
    for frame in out.chunks(HEADER_BYTES + 16) {
        receiving.on_unused(Unused::read(&frame[HEADER_BYTES..]).expect("a frame"));
    }
    assert!(streams.iter().all(|(.., receiver)| receiver.outstanding() == FIRST_CREDIT_BYTES));
    assert!(pool.is_plentiful());
}

/// Returns whether any scheduled grant asks for unused credit.
fn asks_for_credit(credits: &Credits) -> bool {
    mem::take(&mut credits.state.lock().due).values().any(|grant| grant.is_scarce)
}

fn read_in_steps(receiver: &mut Receiver, bytes: usize) {
    (0..bytes / FIRST_CREDIT_BYTES).for_each(|_| receiver.on_read(FIRST_CREDIT_BYTES));
}

#[tokio::test(start_paused = true)]
async fn only_a_stream_that_keeps_filling_a_narrow_window_asks_for_credit() {
    let (credits, pool) = (Arc::<Credits>::default(), WindowPool::new(CONNECTION_WINDOW));
    let open = |id| Receiver::new(&credits, (id, 0), pool.window(None), WINDOWS, Duration::ZERO);
    let mut subscriptions = Vec::from_iter((0..20).map(open));
    for _ in 0..5 {
        tokio::time::advance(Duration::from_secs(5)).await;
        subscriptions.iter_mut().for_each(|receiver| read_in_steps(receiver, WINDOW / 2));
    }
    assert!(!pool.is_plentiful() && !asks_for_credit(&credits));
    read_in_steps(&mut open(u64::MAX), 2 * WINDOW);
    assert!(asks_for_credit(&credits), "the subscriptions hold most of the pool");
    subscriptions.truncate(2);
    read_in_steps(&mut open(u64::MAX), 2 * WINDOW);
    assert!(!asks_for_credit(&credits), "their credit would hardly widen the window");
}

#[tokio::test(start_paused = true)]
async fn sender_keeps_the_credit_that_it_gets_after_a_shortage() {
    let credits = Arc::<Credits>::default();
    let queue = Arc::new(MessageQueue::of_responses(WINDOW, Recipient::Remote { limit: Some(0) }, None));
    let _subscription = credits.subscribe(4, Arc::downgrade(&queue) as _);
    credits.on_grant(Grant { is_scarce: true, ..Grant::new(4, 0) });
    let mut out = BytesMut::new();
    for review in 1..=10 {
        credits.on_grant(Grant::new(4, review * WINDOW as u64));
        tokio::time::advance(REVIEW_INTERVAL).await;
        credits.put_due(&mut out);
        assert_eq!(out.split().is_empty(), review == 1 || review > REVIEWS.into(), "review {review}");
    }
}

#[test]
fn peer_cannot_return_more_than_its_credit() {
    let credits = Arc::<Credits>::default();
    let pool = WindowPool::new(CONNECTION_WINDOW);
    let receiver = Receiver::new(&credits, (4, 0), pool.window(None), WINDOWS, Duration::ZERO);
    (0..3).for_each(|_| credits.on_unused(Unused { stream: 4, bytes: u64::MAX }));
    assert_eq!((receiver.outstanding(), credits.due_count()), (FIRST_CREDIT_BYTES, 1));
}

#[tokio::test(start_paused = true)]
async fn only_a_stream_that_is_read_gets_the_window_of_a_long_path() {
    let pool = WindowPool::new(64 * WINDOW);
    let round_trip = std::time::Duration::from_millis(100);
    let mut receiver = Receiver::new(&Arc::default(), (4, 0), pool.window(None), WINDOWS, round_trip);
    receiver.on_read(FIRST_CREDIT_BYTES);
    receiver.widen();
    assert_eq!(receiver.outstanding(), WINDOW - FIRST_CREDIT_BYTES, "the carrier's first window ends there");
    receiver.on_read(WINDOW / 2);
    assert_eq!(receiver.window(), 4 * WINDOW);
}
