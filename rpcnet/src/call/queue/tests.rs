use super::*;
use crate::{ErrorKind, Executed};

fn cx() -> task::Context<'static> {
    task::Context::from_waker(Waker::noop())
}

fn read(queue: &MessageQueue) -> Poll<Option<Result<Bytes, RpcError>>> {
    queue.poll_next(&cx())
}

fn lost() -> RpcError {
    RpcError::new(ErrorKind::Connection, Executed::Maybe, "lost")
}

#[test]
fn returns_messages_in_order_and_then_the_end() {
    let queue = MessageQueue::new(1000);
    queue.push(Bytes::from_static(b"a"));
    queue.push(Bytes::from_static(b""));
    queue.end(Ok(()));
    assert!(matches!(read(&queue), Poll::Ready(Some(Ok(message))) if message == "a"));
    assert!(matches!(read(&queue), Poll::Ready(Some(Ok(message))) if message.is_empty()), "an empty message is one");
    assert!(matches!(read(&queue), Poll::Ready(None)));
}

#[test]
fn returns_an_error_after_earlier_messages() {
    let queue = MessageQueue::new(1000);
    queue.push(Bytes::from_static(b"a"));
    queue.end(Err(lost()));
    queue.end(Ok(()));
    assert!(matches!(read(&queue), Poll::Ready(Some(Ok(_)))));
    for _ in 0..2 {
        assert!(matches!(read(&queue), Poll::Ready(Some(Err(_)))));
    }
}

#[test]
fn a_full_queue_has_room_when_half_of_it_was_read() {
    let queue = MessageQueue::new(4 * (MESSAGE_OVERHEAD_BYTES + 1));
    for _ in 0..4 {
        assert!(queue.poll_room(&cx()).is_ready());
        queue.push(Bytes::from_static(b"a"));
    }
    assert!(queue.poll_room(&cx()).is_pending());
    let _ = read(&queue);
    assert!(queue.poll_room(&cx()).is_pending(), "less than half of the queue is empty");
    let _ = read(&queue);
    let _ = read(&queue);
    assert!(queue.poll_room(&cx()).is_ready());
}

#[test]
fn a_batch_that_is_read_early_does_not_keep_its_reserved_memory() {
    let queue = MessageQueue::new(1 << 20);
    queue.reserve_batch(16 * 1024);
    queue.add_to_batch(&[7; 64], 64);
    let Poll::Ready(Some(Ok(batch))) = read(&queue) else { panic!("no batch") };
    assert_eq!(batch, [7; 64][..]);
    assert_eq!(Vec::from(batch).capacity(), 64);
}

#[test]
fn empty_messages_count_towards_the_limit() {
    let queue = MessageQueue::new(10 * MESSAGE_OVERHEAD_BYTES);
    let pushed = std::iter::repeat_with(|| queue.push(Bytes::new()))
        .take_while(|_| queue.poll_room(&cx()).is_ready())
        .take(1000);
    assert!(pushed.count() < 10);
}

#[test]
fn overhead_counts_towards_the_limit() {
    let queue = MessageQueue::new(10_000);
    queue.push_with_overhead(Bytes::from_static(b"a"), 9_999);
    assert!(queue.poll_room(&cx()).is_pending());
    let _ = read(&queue);
    assert!(queue.poll_room(&cx()).is_ready());
}

fn with_limit(limit: u64, budget: Option<Box<dyn ResponseBudget>>) -> MessageQueue {
    MessageQueue::of_responses(1 << 20, Recipient::Remote { limit: Some(limit) }, budget)
}

fn read_length(queue: &MessageQueue) -> Poll<usize> {
    read(queue).map(|part| part.expect("not the end").expect("no error").len())
}

#[test]
fn responses_stop_at_the_limit_and_continue_after_a_grant() {
    let queue = with_limit(100, None);
    queue.push(vec![0; 70].into());
    queue.push(vec![0; 70].into());
    queue.end(Ok(()));
    assert_eq!([(); 3].map(|()| read_length(&queue)), [Poll::Ready(70), Poll::Ready(30), Poll::Pending]);
    queue.grant(50, false);
    assert!(read(&queue).is_pending(), "a lower limit changes nothing");
    queue.grant(140, false);
    assert_eq!(read_length(&queue), Poll::Ready(40));
    assert!(matches!(read(&queue), Poll::Ready(None)));
}

/// A budget that has room only for awaited items, and shows the undelivered bytes.
#[derive(Debug, Default)]
struct Scarce(Arc<Mutex<usize>>);

impl ResponseBudget for Scarce {
    fn poll_room(&mut self, backlog: &Backlog, _: &task::Context<'_>) -> Poll<Room> {
        match backlog.demand {
            Demand::Unknown => Poll::Ready(Room::AskReader),
            Demand::Asked => Poll::Pending,
            Demand::Awaited => Poll::Ready(Room::Reserved { batch_bytes: 0 }),
        }
    }

    fn waits_for_reader(&self, backlog: &Backlog) -> bool {
        backlog.demand != Demand::Awaited
    }

    fn on_item(&mut self, _: usize) {}

    fn end_reservation(&mut self) {}

    fn set_undelivered(&mut self, bytes: usize) {
        *self.0.lock() = bytes;
    }

    fn record_progress(&self, _: usize) {}

    fn poll_revoked(&mut self, _: &task::Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}

#[test]
fn each_answer_to_a_probe_permits_one_item() {
    let queue = with_limit(1000, Some(Box::<Scarce>::default()));
    for _ in 0..2 {
        assert!(queue.poll_room_for_items(&cx()).is_pending());
        assert!(queue.poll_room_for_items(&cx()).is_pending());
        assert!(matches!(read(&queue), Poll::Ready(Some(Ok(frame))) if frame == frame_header(FrameKind::Probe, 0)[..]));
        assert!(read(&queue).is_pending(), "one probe is enough");
        queue.grant(0, true);
        assert_eq!(queue.poll_room_for_items(&cx()), Poll::Ready((0, true)));
        queue.push_frames("item".into(), 4);
        assert_eq!(read_length(&queue), Poll::Ready(4));
    }
}

#[test]
fn an_item_counts_whole_until_its_last_part_is_delivered() {
    let undelivered = Arc::<Mutex<usize>>::default();
    let queue = with_limit(50_000, Some(Box::new(Scarce(Arc::clone(&undelivered)))));
    queue.push(vec![0; 60_000].into());
    assert_eq!(read_length(&queue), Poll::Ready(50_000));
    queue.set_in_transit(0);
    assert!(*undelivered.lock() >= 60_000, "the rest keeps the buffer allocated");
    queue.grant(60_000, false);
    assert_eq!(read_length(&queue), Poll::Ready(10_000));
    assert_eq!(queue.in_transit(), 60_000);
    queue.set_in_transit(0);
    assert_eq!(*undelivered.lock(), 0);
}

#[test]
fn discarded_messages_are_not_counted() {
    let queue = MessageQueue::new(1000);
    queue.push_frames(Bytes::from_static(b"frame"), 3);
    assert_eq!(queue.take_message_bytes(), 3);
    queue.close();
    queue.push_frames(Bytes::from_static(b"frame"), 3);
    assert_eq!(queue.take_message_bytes(), 0);
}

/// A shortcut that records its frames.
#[derive(Debug, Default)]
struct Recorded(Mutex<Vec<Bytes>>);

impl Shortcut for Recorded {
    fn send(&self, frames: Bytes, _: usize) -> Result<(), Bytes> {
        self.0.lock().push(frames);
        Ok(())
    }
}

#[test]
fn shortcut_never_overtakes_the_reader() {
    let queue = MessageQueue::new(1000);
    let shortcut = Arc::<Recorded>::default();
    queue.set_shortcut(Arc::clone(&shortcut) as _);
    queue.push_frames("a".into(), 1);
    assert!(read(&queue).is_ready());
    // The reader may still be sending the first message.
    queue.push_frames("b".into(), 1);
    assert!(read(&queue).is_ready());
    assert!(read(&queue).is_pending());
    queue.push_frames("c".into(), 1);
    assert_eq!(*shortcut.0.lock(), ["c"]);
    assert!(read(&queue).is_pending());
}

#[test]
fn shortcut_ends_when_the_delivery_must_be_tracked() {
    let queue = MessageQueue::new(2 * BUDGET_STEP_BYTES);
    let shortcut = Arc::<Recorded>::default();
    queue.set_shortcut(Arc::clone(&shortcut) as _);
    assert!(read(&queue).is_pending());
    for _ in 0..4 {
        queue.push_frames(vec![0; BUDGET_STEP_BYTES / 4].into(), 1);
    }
    assert_eq!(shortcut.0.lock().len(), 3);
    assert!(read(&queue).is_ready());
}

#[test]
fn discards_messages_without_a_reader() {
    let queue = MessageQueue::new(1);
    queue.push(Bytes::from_static(b"a"));
    assert!(queue.poll_room(&cx()).is_pending());
    queue.close();
    assert_eq!(queue.poll_room(&cx()), Poll::Ready(Err(Closed)));
    queue.push(Bytes::from_static(b"b"));
    assert!(queue.state.lock().messages.is_empty());
}
