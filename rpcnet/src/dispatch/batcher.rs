//! Combines concurrent calls into batches.
//!
//! A call that finds the batcher idle starts a task, which runs batches until no call waits. So a batch belongs
//! to no call, and an idle batcher has no task.

use std::{collections::BTreeMap, iter, mem, panic::AssertUnwindSafe, ptr, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, oneshot},
    task::{spawn_blocking, yield_now},
    time::{Instant, timeout},
};

use crate::{Slot, call::debug_fields};

/// Combines concurrent calls into batches for a function from a list of inputs to a list of outputs.
///
/// One batch runs at a time. The next one starts as soon as the function is free, with the inputs that have gathered,
/// in their order of arrival. The function returns one output for each input, in the same order, or an error for all of
/// them. It has no [`Context`](crate::Context), and must not call its own batcher. Clones share the batches.
///
/// To fail single inputs, make each output a `Result`. Because the function sees no deadline, metadata or identity,
/// check permissions in the handler. The error type needs `Clone` and `From<BatchError>`, which `String` and
/// [`HandlerError`](crate::HandlerError) have.
///
/// A single call is not delayed, unless you set [`with_delay`](Self::with_delay). If the method has
/// [slots](crate::ServerBuilder::slots), set at least as many as a batch has inputs, or batches never fill. With twice
/// as many, the next batch gathers while one runs.
///
/// ```
/// # #[tokio::main]
/// # async fn main() {
/// let lengths = rpcnet::Batcher::<String, usize>::blocking(32, |texts| Ok(texts.iter().map(String::len).collect()));
/// let both = tokio::join!(lengths.call("one".into()), lengths.call("three".into()));
/// assert_eq!(both, (Ok(3), Ok(5)));
/// # }
/// ```
pub struct Batcher<I, O, E = String> {
    shared: Arc<Shared<I, O, E>>,
    delay: Duration,
    weight_max: usize,
    weigh: Arc<dyn Fn(&I) -> usize + Send + Sync>,
}

/// The failure of a batch whose function has returned neither its outputs nor an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The function panicked.
    #[error("batch failed: its function panicked")]
    Panicked,
    /// The function returned the wrong number of outputs.
    #[error("batch failed: its function returned {outputs} outputs for {inputs} inputs: return one for each input")]
    WrongLength {
        /// The size of the batch.
        inputs: usize,
        /// The number of outputs.
        outputs: usize,
    },
    /// The runtime of the batch was shut down.
    #[error("batch failed: its runtime was shut down")]
    Stopped,
}

impl From<BatchError> for String {
    fn from(error: BatchError) -> Self {
        error.to_string()
    }
}

type Function<I, O, E> = Box<dyn FnMut(Vec<I>) -> BoxFuture<'static, Result<Vec<O>, E>> + Send>;

struct Shared<I, O, E> {
    size_max: usize,
    function: Mutex<Function<I, O, E>>,
    state: Mutex<State<I, O, E>>,
    /// Notified when a full batch waits.
    filled: Notify,
}

struct State<I, O, E> {
    /// The waiting calls by their ids, which ascend.
    waiting: BTreeMap<u64, Entry<I, O, E>>,
    /// The sum of the weights in `waiting`.
    weight: u128,
    next_id: u64,
    has_task: bool,
}

impl<I, O, E> State<I, O, E> {
    fn has_full_batch(&self, size_max: usize) -> bool {
        let oldest = self.waiting.values().next();
        self.waiting.len() >= size_max || oldest.is_some_and(|oldest| self.weight >= oldest.weight_max)
    }

    fn remove(&mut self, id: u64) -> Option<Entry<I, O, E>> {
        let entry = self.waiting.remove(&id)?;
        self.weight -= entry.weight;
        Some(entry)
    }

    /// Removes the oldest entry, and as many of the next ones as fit the limits.
    fn take_batch(&mut self, size_max: usize) -> Vec<Entry<I, O, E>> {
        let mut batch: Vec<Entry<I, O, E>> = Vec::new();
        let mut weight = 0;
        while let Some((&id, next)) = self.waiting.first_key_value() {
            weight += next.weight;
            if batch.len() == size_max || batch.first().is_some_and(|oldest| weight > oldest.weight_max) {
                break;
            }
            batch.extend(self.remove(id));
        }
        batch
    }
}

struct Entry<I, O, E> {
    input: I,
    result: oneshot::Sender<Result<O, E>>,
    slot: Option<Slot>,
    arrived_at: Instant,
    delay: Duration,
    weight: u128,
    weight_max: u128,
}

impl<I, O, E> Batcher<I, O, E>
where
    I: Send + 'static,
    O: Send + 'static,
    E: Clone + From<BatchError> + Send + 'static,
{
    /// Creates a batcher for an async function, with batches of up to `max_size` inputs. Zero counts as 1.
    pub fn new<F>(max_size: usize, mut function: impl FnMut(Vec<I>) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<Vec<O>, E>> + Send + 'static,
    {
        let shared = Shared {
            size_max: max_size.max(1),
            function: Mutex::new(Box::new(move |inputs| function(inputs).boxed())),
            state: Mutex::new(State { waiting: BTreeMap::new(), weight: 0, next_id: 0, has_task: false }),
            filled: Notify::new(),
        };
        Self { shared: Arc::new(shared), delay: Duration::ZERO, weight_max: usize::MAX, weigh: Arc::new(|_| 0) }
    }

    /// Creates a batcher for a function that computes or blocks, with batches of up to `max_size` inputs. The function
    /// runs on tokio's threads for blocking work. A size of zero counts as 1.
    pub fn blocking(max_size: usize, function: impl FnMut(Vec<I>) -> Result<Vec<O>, E> + Send + 'static) -> Self {
        let function = Arc::new(Mutex::new(function));
        Self::new(max_size, move |inputs| {
            let function = Arc::clone(&function);
            spawn_blocking(move || (*function.lock())(inputs)).map(|joined| match joined {
                Ok(result) => result,
                Err(error) if error.is_panic() => Err(BatchError::Panicked.into()),
                Err(_) => Err(BatchError::Stopped.into()),
            })
        })
    }

    /// Sets how long the oldest input of a batch that is not full waits for more inputs (default: zero).
    #[must_use]
    pub fn with_delay(mut self, delay: Duration) -> Self {
        self.delay = delay;
        self
    }

    /// Limits the sum of the weights of a batch's inputs, such as their bytes or tokens (default: no limit).
    ///
    /// `weight` runs once in each call. An input that exceeds the limit by itself runs alone, so refuse it in the
    /// handler if the model cannot take it. A model that pads all inputs to the longest one needs more memory than the
    /// sum suggests. A limit of zero counts as 1.
    #[must_use]
    pub fn with_max_weight(mut self, max_weight: usize, weight: impl Fn(&I) -> usize + Send + Sync + 'static) -> Self {
        self.weight_max = max_weight.max(1);
        self.weigh = Arc::new(weight);
        self
    }

    /// Adds `input` to a batch, and returns its output.
    ///
    /// # Errors
    ///
    /// Returns the function's error, or a converted [`BatchError`]. Other batches are not affected.
    ///
    /// # Panics
    ///
    /// Panics if it is called outside of a tokio runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future removes a waiting input. A batch that has started runs to its end, and keeps the [`Slot`]s
    /// of its calls in use.
    pub async fn call(&self, input: I) -> Result<O, E> {
        let (result, received) = oneshot::channel();
        let entry = Entry {
            weight: (self.weigh)(&input) as u128,
            weight_max: self.weight_max as u128,
            input,
            result,
            slot: Slot::current(),
            arrived_at: Instant::now(),
            delay: self.delay,
        };
        let _place = self.enqueue(entry);
        received.await.unwrap_or_else(|_| Err(BatchError::Stopped.into()))
    }

    /// Adds an entry, and starts the task if there is none.
    fn enqueue(&self, entry: Entry<I, O, E>) -> EntryGuard<'_, I, O, E> {
        let mut state = self.shared.state.lock();
        let id = state.next_id;
        state.next_id += 1;
        state.weight += entry.weight;
        state.waiting.insert(id, entry);
        let is_full = state.has_full_batch(self.shared.size_max);
        let had_task = mem::replace(&mut state.has_task, true);
        drop(state);
        if !had_task {
            tokio::spawn(Self::run(TaskGuard { shared: Arc::clone(&self.shared), has_finished: false }));
        } else if is_full {
            self.shared.filled.notify_one();
        }
        EntryGuard { shared: &self.shared, id }
    }

    /// Runs batches until no call waits.
    async fn run(mut guard: TaskGuard<I, O, E>) {
        loop {
            // Calls that have arrived together join the batch first.
            yield_now().await;
            match guard.shared.next_step() {
                Step::Run(batch) => Self::run_batch(&guard.shared, batch).await,
                Step::Wait(delay) => timeout(delay, guard.shared.filled.notified()).await.unwrap_or_default(),
                Step::Finish => break,
            }
        }
        guard.has_finished = true;
    }

    async fn run_batch(shared: &Shared<I, O, E>, batch: Vec<Entry<I, O, E>>) {
        let enter = |slot: Slot| slot.into_batched(ptr::from_ref(shared).addr());
        let (inputs, callers, slots): (Vec<_>, Vec<_>, Vec<_>) =
            batch.into_iter().map(|entry| (entry.input, entry.result, entry.slot.map(enter))).collect();
        let result = Self::compute(shared, inputs).await;
        // A slot must be free when its call responds.
        drop(slots);
        // Sending fails only for cancelled calls.
        match result {
            Ok(outputs) => iter::zip(callers, outputs).for_each(|(caller, output)| drop(caller.send(Ok(output)))),
            Err(error) => callers.into_iter().for_each(|caller| drop(caller.send(Err(error.clone())))),
        }
    }

    /// Calls the function, and checks its outputs.
    async fn compute(shared: &Shared<I, O, E>, inputs: Vec<I>) -> Result<Vec<O>, E> {
        let size = inputs.len();
        let outputs = AssertUnwindSafe(async {
            let outputs = (*shared.function.lock())(inputs);
            outputs.await
        });
        let outputs = outputs.catch_unwind().await.map_err(|_| BatchError::Panicked)??;
        if outputs.len() != size {
            return Err(BatchError::WrongLength { inputs: size, outputs: outputs.len() }.into());
        }
        Ok(outputs)
    }
}

/// The next action of a batcher's task.
enum Step<I, O, E> {
    Run(Vec<Entry<I, O, E>>),
    /// Waits up to this long for a full batch.
    Wait(Duration),
    Finish,
}

impl<I, O, E> Shared<I, O, E> {
    fn next_step(&self) -> Step<I, O, E> {
        let mut state = self.state.lock();
        let Some(oldest) = state.waiting.values().next() else {
            state.has_task = false;
            return Step::Finish;
        };
        let delay = oldest.delay.saturating_sub(oldest.arrived_at.elapsed());
        if !state.has_full_batch(self.size_max) && !delay.is_zero() {
            return Step::Wait(delay);
        }
        Step::Run(state.take_batch(self.size_max))
    }
}

/// A guard that removes the entry of a cancelled call.
struct EntryGuard<'a, I, O, E> {
    shared: &'a Shared<I, O, E>,
    id: u64,
}

impl<I, O, E> Drop for EntryGuard<'_, I, O, E> {
    fn drop(&mut self) {
        // The input is dropped after the lock is released.
        let _entry = self.shared.state.lock().remove(self.id);
    }
}

/// A guard that fails the waiting calls if the runtime drops their task. A later call starts a new task.
struct TaskGuard<I, O, E> {
    shared: Arc<Shared<I, O, E>>,
    has_finished: bool,
}

impl<I, O, E> Drop for TaskGuard<I, O, E> {
    fn drop(&mut self) {
        if !self.has_finished {
            let mut state = self.shared.state.lock();
            state.has_task = false;
            state.weight = 0;
            let _entries = mem::take(&mut state.waiting);
            drop(state);
        }
    }
}

impl<I, O, E> Clone for Batcher<I, O, E> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            delay: self.delay,
            weight_max: self.weight_max,
            weigh: Arc::clone(&self.weigh),
        }
    }
}

debug_fields!(Batcher < I, O, E > { delay });
