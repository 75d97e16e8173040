//! Sends much data on loopback. `.ci/release portable` runs this under the rules of other systems.

use std::{
    io::Write,
    time::{Duration, Instant},
};

use crate::common::{development, serve};

/// A call that takes longer has stalled.
const STALL: Duration = Duration::from_secs(2);

/// Makes calls one after the other, and prints their time.
async fn echo(calls: usize, bytes: usize) {
    let (_server, _observer, client) = serve(development()).await;
    let client = client.with_timeout(STALL);
    let message = bytes::Bytes::from(vec![7; bytes]);
    let start = Instant::now();
    let mut slowest = Duration::ZERO;
    for number in 0..calls {
        let called_at = Instant::now();
        let echo = client.echo(message.clone()).await.unwrap_or_else(|error| panic!("call {number}: {error}"));
        slowest = slowest.max(called_at.elapsed());
        assert!(echo == message, "call {number}");
    }
    let total = start.elapsed();
    writeln!(std::io::stdout(), "{calls} calls of {bytes} bytes in {total:.1?}; the slowest took {slowest:.1?}")
        .expect("printed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes"]
async fn hundred_thousand_calls_do_not_stall() {
    echo(100_000, 16).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes"]
async fn one_gigabyte_in_each_direction_does_not_stall() {
    echo(1000, 1_000_000).await;
}
