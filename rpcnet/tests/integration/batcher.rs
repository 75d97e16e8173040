//! Batches of concurrent calls, in virtual time.

use std::{future::pending, sync::Arc, time::Duration};

use futures::{FutureExt, future::join_all};
use rpcnet::{Batcher, models::BatchError, prelude::*};
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a batcher that takes a second for up to three inputs. Each output is the whole batch.
fn batches() -> Batcher<u32, Vec<u32>> {
    Batcher::new(3, async |inputs: Vec<u32>| {
        assert!(Context::current().is_none());
        sleep(SECOND).await;
        Ok(vec![inputs.clone(); inputs.len()])
    })
}

/// Makes a call at each of these times, and returns the size of its batch and the time of its end, in milliseconds.
async fn schedule(batcher: Batcher<u32, Vec<u32>>, arrivals: &[u32]) -> Vec<(usize, u128)> {
    let start = Instant::now();
    let calls = arrivals.iter().map(async |&arrival| {
        sleep(Duration::from_millis(arrival.into())).await;
        let batch = batcher.call(arrival).await.expect("a batch");
        (batch.len(), start.elapsed().as_millis())
    });
    join_all(calls).await
}

#[tokio::test(start_paused = true)]
async fn batch_starts_as_soon_as_the_function_is_free() {
    let ends = schedule(batches(), &[0, 0, 10, 20, 30, 40, 5000]).await;
    assert_eq!(ends, [(2, 1000), (2, 1000), (3, 2000), (3, 2000), (3, 2000), (1, 3000), (1, 6000)]);
}

#[tokio::test(start_paused = true)]
async fn delay_counts_from_the_oldest_input_and_ends_with_a_full_batch() {
    let delayed = batches().with_delay(SECOND / 10);
    assert_eq!(schedule(delayed, &[0, 90, 500]).await, [(2, 1100), (2, 1100), (1, 2100)]);
    assert_eq!(schedule(batches().with_delay(Duration::MAX), &[0, 10, 20]).await, [(3, 1020); 3]);
}

#[tokio::test(start_paused = true)]
async fn weight_limits_a_batch_and_a_heavier_input_runs_alone() {
    let batcher = batches().with_max_weight(10, |&input| if input == 99 { usize::MAX } else { input as usize });
    let outputs = join_all([4, 6, 1, 99, 99, 0, 1, 2, 3].map(|input| batcher.call(input))).await;
    let sizes: Vec<_> = outputs.into_iter().map(|batch| batch.expect("a batch").len()).collect();
    assert_eq!(sizes, [2, 2, 1, 1, 1, 3, 3, 3, 1]);
}

#[tokio::test(start_paused = true)]
async fn weight_of_the_waiting_inputs_ends_the_delay() {
    let batcher = batches().with_delay(60 * SECOND).with_max_weight(30, |&input| input as usize);
    assert!(timeout(SECOND, batcher.call(25)).await.is_err());
    assert_eq!(schedule(batcher.clone(), &[10, 20]).await, [(2, 1020); 2]);
    assert_eq!(schedule(batcher, &[10, 25]).await, [(1, 1025), (1, 61_025)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failure_affects_only_its_batch() {
    let double = |inputs: Vec<u32>| match inputs[0] {
        0 => panic!("a faulty model"),
        2 => Ok(vec![0]),
        4 => Ok(vec![0; 3]),
        6 => Err("no memory".to_owned()),
        _ => Ok(inputs.iter().map(|input| 2 * input).collect()),
    };
    let wrong = |outputs| String::from(BatchError::WrongLength { inputs: 2, outputs });
    let errors = [BatchError::Panicked.into(), wrong(1), wrong(3), "no memory".into()];
    let errors = errors.into_iter().flat_map(|error| [Err(error.clone()), Err(error)]);
    let expected: Vec<_> = errors.chain([Ok(16), Ok(18)]).collect();
    for batcher in [
        Batcher::blocking(2, double),
        Batcher::new(2, move |inputs| async move { double(inputs) }),
        Batcher::new(2, move |inputs| std::future::ready(double(inputs))),
    ] {
        // Each batch waits for its second input.
        let batcher = batcher.with_delay(Duration::MAX);
        assert_eq!(join_all((0..10).map(|input| batcher.call(input))).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn cancelled_input_is_dropped_at_once() {
    let batcher = Batcher::<Arc<()>, ()>::new(1, |_| pending());
    assert!(timeout(SECOND, batcher.call(Arc::default())).await.is_err());
    let input = Arc::default();
    assert!(timeout(SECOND, batcher.call(Arc::clone(&input))).await.is_err());
    assert_eq!(Arc::strong_count(&input), 1);
}

#[rpcnet::service]
trait Model {
    async fn run(&self, input: u32) -> Result<Vec<u32>, String>;
}

impl Model for Batcher<u32, Vec<u32>> {
    async fn run(&self, input: u32) -> Result<Vec<u32>, String> {
        self.call(input).await
    }
}

#[tokio::test(start_paused = true)]
async fn batch_outlives_the_deadline_of_its_first_call() {
    let model = ModelClient::new(InProcess::new(ModelServer::new(batches())));
    let (hurried, patient) = tokio::join!(model.with_timeout(SECOND / 2).run(1), model.run(2));
    assert!(hurried.is_err());
    assert_eq!(patient.expect("a batch"), [1, 2]);
}

#[test]
fn batcher_outlives_a_runtime() -> std::io::Result<()> {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let batcher = batches();
    let mut orphan = batcher.call(1).boxed();
    runtime()?.block_on(async { assert!((&mut orphan).now_or_never().is_none()) });
    assert_eq!(orphan.now_or_never(), Some(Err(BatchError::Stopped.into())));
    assert_eq!(runtime()?.block_on(batcher.call(2)), Ok(vec![2]));
    Ok(())
}
