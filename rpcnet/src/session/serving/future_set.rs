//! A set of futures that one task polls, each only when it was woken.
//!
//! `FuturesUnordered` allocates for each future, and wakes its task again whenever it has polled all of them. With one
//! busy lane, that would be a second poll of the session for each call.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
    mem,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use parking_lot::Mutex;

/// The futures, or values that contain them. The memory and the wakers of removed ones are reused.
pub(super) struct FutureSet<T> {
    slots: Vec<FutureSlot<T>>,
    /// The empty slots, and some that no longer exist. The lowest is used first, so that the last ones become empty.
    free: BinaryHeap<Reverse<usize>>,
    /// The woken slots that were taken from `woken`.
    due: VecDeque<usize>,
    woken: Arc<Mutex<Woken>>,
}

struct FutureSlot<T> {
    value: Option<T>,
    signal: Arc<Signal>,
    waker: Waker,
}

/// The position of a value in its set.
#[derive(Clone, Copy)]
pub(super) struct Key(usize);

#[derive(Default)]
struct Woken {
    slots: VecDeque<usize>,
    /// The waker of the task, while it waits for a slot.
    task: Option<Waker>,
}

/// The state of a slot's waker.
struct Signal {
    slot: usize,
    is_woken: AtomicBool,
    woken: Arc<Mutex<Woken>>,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_woken.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut woken = self.woken.lock();
        woken.slots.push_back(self.slot);
        let task = woken.task.take();
        drop(woken);
        if let Some(task) = task {
            task.wake();
        }
    }
}

impl<T> Default for FutureSet<T> {
    fn default() -> Self {
        Self { slots: Vec::new(), free: BinaryHeap::new(), due: VecDeque::new(), woken: Arc::default() }
    }
}

impl<T> FutureSet<T> {
    /// Adds a value, which the caller must [poll](Self::poll).
    fn insert(&mut self, value: T) -> Key {
        let slot = match self.free.pop() {
            Some(Reverse(slot)) if slot < self.slots.len() => slot,
            _ => self.add_slot(),
        };
        self.slots[slot].value = Some(value);
        Key(slot)
    }

    /// Adds a value that counts as woken. The caller must call [`FutureSet::next_woken`] again.
    pub(super) fn push(&mut self, value: T) {
        let Key(slot) = self.insert(value);
        self.due.push_back(slot);
    }

    fn add_slot(&mut self) -> usize {
        // Any entries that are left refer to removed slots.
        self.free.clear();
        let slot = self.slots.len();
        let signal = Arc::new(Signal { slot, is_woken: AtomicBool::new(false), woken: Arc::clone(&self.woken) });
        if self.slots.is_empty() {
            // Most lanes never need a second slot.
            self.slots.reserve_exact(1);
        }
        self.slots.push(FutureSlot { value: None, waker: Waker::from(Arc::clone(&signal)), signal });
        slot
    }

    /// Returns the next value that was woken. If there is none, the next wakeup of a value wakes the task.
    pub(super) fn next_woken(&mut self, cx: &Context<'_>) -> Option<Key> {
        loop {
            if self.due.is_empty() {
                let mut woken = self.woken.lock();
                if woken.slots.is_empty() {
                    if !woken.task.as_ref().is_some_and(|task| task.will_wake(cx.waker())) {
                        woken.task = Some(cx.waker().clone());
                    }
                    return None;
                }
                mem::swap(&mut woken.slots, &mut self.due);
            }
            let index = self.due.pop_front()?;
            // A waker may outlive its value, and even its slot.
            let Some(slot) = self.slots.get(index) else { continue };
            // This acquires the changes that preceded the wakeup.
            slot.signal.is_woken.swap(false, Ordering::AcqRel);
            if slot.value.is_some() {
                return Some(Key(index));
            }
        }
    }

    /// Calls `poll` with a value and its waker. Removes and returns the value if the result is ready.
    pub(super) fn poll<R>(
        &mut self,
        Key(index): Key,
        poll: impl FnOnce(&mut T, &mut Context<'_>) -> Poll<R>,
    ) -> Option<(T, R)> {
        let slot = self.slots.get_mut(index)?;
        let Poll::Ready(result) = poll(slot.value.as_mut()?, &mut Context::from_waker(&slot.waker)) else {
            return None;
        };
        let value = slot.value.take()?;
        self.free.push(Reverse(index));
        if self.slots.len() > KEPT_SLOTS {
            self.remove_last_slots();
        }
        Some((value, result))
    }

    /// Frees the empty slots at the end, because a client could otherwise make each set keep the memory of a burst.
    fn remove_last_slots(&mut self) {
        let last_used = self.slots.iter().rposition(|slot| slot.value.is_some());
        let length = last_used.map_or(0, |last| last + 1);
        self.slots.truncate(length);
        if length <= KEPT_SLOTS || length < self.slots.capacity() / 4 {
            self.slots.shrink_to_fit();
            self.free.retain(|Reverse(slot)| *slot < length);
            self.free.shrink_to_fit();
            self.due.shrink_to_fit();
            self.woken.lock().slots.shrink_to_fit();
        }
    }
}

impl<T> Drop for FutureSet<T> {
    fn drop(&mut self) {
        // Wakers that outlive the set would keep the task's memory allocated.
        let task = self.woken.lock().task.take();
        drop(task);
    }
}

/// The number of slots that a set may keep while they are empty.
const KEPT_SLOTS: usize = 64;

#[cfg(test)]
mod tests {
    use std::{iter, sync::atomic::AtomicUsize};

    use super::*;

    #[derive(Default)]
    struct Task(AtomicUsize);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Adds a value, and returns its key and its waker.
    fn insert(set: &mut FutureSet<usize>, value: usize) -> (Key, Waker) {
        let key = set.insert(value);
        let mut waker = Waker::noop().clone();
        set.poll(key, |_, cx| {
            waker = cx.waker().clone();
            Poll::<()>::Pending
        });
        (key, waker)
    }

    /// Removes and returns the woken values.
    fn take_woken(set: &mut FutureSet<usize>, task: &Arc<Task>) -> Vec<usize> {
        let waker = Waker::from(Arc::clone(task));
        let next = || {
            let key = set.next_woken(&Context::from_waker(&waker))?;
            set.poll(key, |_, _| Poll::Ready(()))
        };
        iter::from_fn(next).map(|(value, ())| value).collect()
    }

    #[test]
    fn returns_only_woken_values_in_order_and_wakes_the_task_once() {
        let mut set = FutureSet::default();
        let task = Arc::default();
        let wakers = [0, 1, 2].map(|value| insert(&mut set, value).1);
        assert_eq!(take_woken(&mut set, &task), [0; 0]);
        for index in [2, 0, 2] {
            wakers[index].wake_by_ref();
        }
        assert_eq!(task.0.load(Ordering::Relaxed), 1);
        assert_eq!(take_woken(&mut set, &task), [2, 0]);
    }

    #[test]
    fn waker_of_a_removed_value_does_not_hide_wakeups_of_the_next_one() {
        let mut set = FutureSet::default();
        let task = Arc::default();
        let (key, old) = insert(&mut set, 0);
        set.poll(key, |_, _| Poll::Ready(()));
        old.wake();
        assert_eq!(take_woken(&mut set, &task), [0; 0]);
        insert(&mut set, 1).1.wake();
        assert_eq!(take_woken(&mut set, &task), [1]);
    }

    #[test]
    fn frees_its_slots_after_a_burst() {
        let mut set = FutureSet::default();
        let task = Arc::default();
        let (_, lasting) = insert(&mut set, 7);
        let wakers: Vec<_> = (0..1000).map(|value| insert(&mut set, value).1).collect();
        wakers.iter().for_each(Waker::wake_by_ref);
        assert_eq!(take_woken(&mut set, &task).len(), 1000);
        assert!(set.slots.capacity() <= KEPT_SLOTS);
        wakers.into_iter().for_each(Waker::wake);
        set.push(8);
        lasting.wake();
        let mut woken = take_woken(&mut set, &task);
        woken.sort_unstable();
        assert_eq!(woken, [7, 8]);
    }
}
