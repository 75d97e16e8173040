//! Streams that continue on another server.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use rpcnet::{
    Channel,
    interceptors::{Call, Interceptor, Next, Success},
    prelude::*,
};
use rpcnet_cluster::{ClusterChannel, ClusterClient, TestCluster};
use tokio::time::{Instant, sleep, timeout};

use crate::tokens::{TokensClient, expect, failure, workers, workers_with};

async fn channel(cluster: &TestCluster, workers: usize) -> ClusterChannel {
    let channel = cluster.channel("");
    channel.wait_for_workers(workers).await.expect("open");
    channel
}

fn kind(error: &CallError<String>) -> Option<(ErrorKind, Executed)> {
    error.rpc_error().map(|error| (error.kind(), error.executed()))
}

#[test]
fn each_item_arrives_once_whatever_happens_to_its_worker() {
    workers(3).run(async |cluster| {
        let mut tokens = TokensClient::new(channel(&cluster, 3).await).count(None, 0).await?;
        let mut worker = expect(&mut tokens, 0..100).await;
        for round in 1..=8 {
            // Items that have arrived, but were not read, must not move the position.
            sleep(Duration::from_millis(100)).await;
            match round % 4 {
                0 => cluster.kill(&worker).await,
                1 => cluster.drain(&worker).await,
                2 => cluster.pause(&worker).await,
                _ => cluster.partition(&[&worker]).await,
            }
            let next = expect(&mut tokens, round * 100..(round + 1) * 100).await;
            assert_ne!(next, worker);
            assert_eq!(tokens.resumptions(), round);
            cluster.heal().await;
            cluster.restart(&std::mem::replace(&mut worker, next)).await;
        }
        Ok(())
    });
}

#[test]
fn cursor_is_taken_from_the_last_item() {
    workers(2).run(async |cluster| {
        let mut tokens = TokensClient::new(channel(&cluster, 2).await).follow(None).await?;
        cluster.kill(&expect(&mut tokens, (0..20).step_by(2)).await).await;
        expect(&mut tokens, (20..60).step_by(2)).await;
        assert_eq!(tokens.resumptions(), 1);
        Ok(())
    });
}

#[test]
fn leaves_a_draining_worker_without_a_pause_or_a_retry_budget() {
    workers(2).run(async |cluster| {
        let client = ClusterClient::builder(cluster.membership().clone(), cluster.node().client_config().build()?);
        let channel = client.with_retry_budget(0.0, 0).start().channel("");
        channel.wait_for_workers(2).await?;
        let mut tokens = TokensClient::new(channel).count(None, 0).await?;
        let (first, began) = (expect(&mut tokens, 0..10).await, Instant::now());
        cluster.drain(&first).await;
        let second = expect(&mut tokens, 10..20).await;
        assert!(second != first && began.elapsed() < Duration::from_millis(150), "{:?}", began.elapsed());
        cluster.membership().wait_until(|view| view.member_count() == 2).await?;
        assert!(began.elapsed() < Duration::from_secs(3), "the endless stream has delayed the shutdown");

        cluster.restart(&first).await;
        cluster.membership().wait_until(|view| view.member_count() == 3).await?;
        cluster.kill(&second).await;
        assert_eq!(expect(&mut tokens, 20..1000).await, first, "a lost stream needs no budget either");
        Ok(())
    });
}

#[test]
fn stays_at_a_draining_worker_until_another_one_exists() {
    workers(2).run(async |cluster| {
        cluster.kill("b").await;
        let mut tokens = TokensClient::new(channel(&cluster, 1).await).count(None, 0).await?;
        expect(&mut tokens, 0..10).await;
        cluster.drain("a").await;
        assert_eq!(expect(&mut tokens, 10..300).await, "a");
        cluster.restart("b").await;
        assert_eq!(expect(&mut tokens, 300..600).await, "b");
        Ok(())
    });
}

#[test]
fn dismissed_stream_leaves_the_last_worker_and_waits_for_the_next() {
    workers_with(2, |config| config.with_stream_dismissal(true)).run(async |cluster| {
        cluster.kill("b").await;
        let mut tokens = TokensClient::new(channel(&cluster, 1).await).count(None, 0).await?;
        expect(&mut tokens, 0..10).await;
        cluster.drain("a").await;
        assert_eq!(expect(&mut tokens, 10..100).await, "a");
        let restart = async {
            sleep(Duration::from_secs(10)).await;
            cluster.restart("b").await;
        };
        // These tokens take two seconds, which `a` would have had before the restart.
        assert_eq!(tokio::join!(expect(&mut tokens, 100..300), restart).0, "b");
        Ok(())
    });
}

#[test]
fn application_errors_end_the_stream() {
    workers(2).run(async |cluster| {
        let client = TokensClient::new(channel(&cluster, 2).await);
        let error = failure(client.count(Some(5), 0).await?).await;
        assert_eq!(error.into_application().as_deref(), Some("told to fail"));

        let mut tokens = client.forgetful(0).await?;
        let worker = expect(&mut tokens, 0..5).await;
        cluster.drain(&worker).await;
        assert_eq!(expect(&mut tokens, 5..300).await, worker, "a failed move keeps the working stream");
        cluster.kill(&worker).await;
        assert_eq!(failure(tokens).await.into_application().as_deref(), Some("cursor too old"));
        Ok(())
    });
}

#[test]
fn keeps_its_first_deadline() {
    workers(2).run(async |cluster| {
        let client = TokensClient::new(channel(&cluster, 2).await).with_timeout(Duration::from_secs(5));
        let (began, mut tokens) = (Instant::now(), client.count(None, 0).await?);
        cluster.kill(&expect(&mut tokens, 0..100).await).await;
        expect(&mut tokens, 100..200).await;
        assert_eq!(kind(&failure(tokens).await), Some((ErrorKind::DeadlineExceeded, Executed::Yes)));
        assert!((4800..=5010).contains(&began.elapsed().as_millis()), "{:?}", began.elapsed());
        Ok(())
    });
}

#[test]
fn interceptors_see_each_resumption_as_a_call() {
    workers(2).run(async |cluster| {
        let (calls, attempts) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicU32::new(0)));
        let count = |counter: &Arc<AtomicU32>| {
            let counter = Arc::clone(counter);
            move |_: &mut Call| -> Result<(), RpcError> {
                counter.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
        };
        let channel = channel(&cluster, 2).await.with_attempt_interceptor(count(&attempts));
        let mut tokens = TokensClient::new(channel.with_interceptor(count(&calls))).count(Some(40), 0).await?;
        cluster.drain(&expect(&mut tokens, 0..10).await).await;
        expect(&mut tokens, 10..40).await;
        assert_eq!(failure(tokens).await.into_application().as_deref(), Some("told to fail"));
        assert_eq!((calls.load(Ordering::Relaxed), attempts.load(Ordering::Relaxed)), (2, 2));
        Ok(())
    });
}

#[test]
fn position_that_overflows_is_not_resumed() {
    workers(2).run(async |cluster| {
        let mut tokens = TokensClient::new(channel(&cluster, 2).await).count(None, u32::MAX - 1).await?;
        cluster.kill(&expect(&mut tokens, u32::MAX - 1..=u32::MAX).await).await;
        let error = tokens.next().await.expect("an error").expect_err("no repeated item");
        assert_eq!(kind(&error), Some((ErrorKind::Connection, Executed::Yes)));
        Ok(())
    });
}

#[test]
fn single_client_resumes_when_its_server_is_back() {
    workers(1).run(async |cluster| {
        let config = cluster.node().client_config().with_wait_for_ready(true).build()?;
        let mut tokens = TokensClient::connect(cluster.node().addr_of("a"), config).await?.count(None, 0).await?;
        for round in 0..5 {
            expect(&mut tokens, round * 50..(round + 1) * 50).await;
            cluster.restart("a").await;
        }
        assert_eq!(tokens.resumptions(), 4);
        Ok(())
    });
}

#[test]
fn quiet_stream_outlasts_any_number_of_restarts_and_ends_with_its_client() {
    workers(1).run(async |cluster| {
        let client = Client::connect(cluster.node().addr_of("a"), cluster.node().client_config().build()?).await?;
        let mut tokens = TokensClient::new(client.clone()).quiet(0).await?;
        for _ in 0..6 {
            cluster.restart("a").await;
            assert!(timeout(Duration::from_secs(12), tokens.next()).await.is_err(), "the stream continues");
        }
        assert_eq!(tokens.resumptions(), 6);
        let ((), error) = tokio::join!(client.close(), failure(tokens));
        assert!(error.to_string().contains("the client was closed"), "{error}");
        Ok(())
    });
}

#[test]
fn deadline_ends_a_stream_during_an_outage() {
    workers(1).run(async |cluster| {
        let client = TokensClient::new(channel(&cluster, 1).await).with_timeout(Duration::from_secs(60));
        let (began, tokens) = (Instant::now(), client.count(None, 0).await?);
        cluster.kill("a").await;
        assert_eq!(kind(&failure(tokens).await), Some((ErrorKind::DeadlineExceeded, Executed::Yes)));
        assert_eq!(began.elapsed().as_secs(), 60);
        Ok(())
    });
}

#[test]
fn resumption_has_the_current_credentials_and_ends_without_any() {
    workers(3).run(async |cluster| {
        let calls = AtomicU32::new(0);
        let log_in = move |_: &mut Call| match calls.fetch_add(1, Ordering::Relaxed) {
            0 | 1 => Ok(()),
            _ => Err(RpcError::unauthenticated("logged out")),
        };
        let mut tokens = TokensClient::new(channel(&cluster, 3).await.with_interceptor(log_in)).count(None, 0).await?;
        cluster.kill(&expect(&mut tokens, 0..10).await).await;
        cluster.kill(&expect(&mut tokens, 10..100).await).await;
        assert_eq!(kind(&failure(tokens).await), Some((ErrorKind::Unauthenticated, Executed::Yes)));
        Ok(())
    });
}

#[test]
fn stream_with_affinity_leaves_its_dead_worker_at_once() {
    workers(2).run(async |cluster| {
        let channel = channel(&cluster, 2).await.with_affinity("key");
        let mut tokens = TokensClient::new(channel).count(None, 0).await?;
        cluster.kill(&expect(&mut tokens, 0..10).await).await;
        let began = Instant::now();
        expect(&mut tokens, 10..30).await;
        assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
        Ok(())
    });
}

#[test]
fn slow_refusals_do_not_shorten_the_pauses() {
    struct SlowRefusals(Arc<AtomicU32>);

    impl Interceptor for SlowRefusals {
        async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
            if self.0.fetch_add(1, Ordering::Relaxed) == 0 {
                return next.run(call).await;
            }
            sleep(Duration::from_millis(100)).await;
            Err(RpcError::of_channel(ErrorKind::Overloaded, Executed::No, "busy"))
        }
    }

    workers(2).run(async |cluster| {
        let calls = Arc::new(AtomicU32::new(0));
        let channel = channel(&cluster, 2).await.with_interceptor(SlowRefusals(Arc::clone(&calls)));
        let mut tokens = TokensClient::new(channel).count(None, 0).await?;
        cluster.kill(&expect(&mut tokens, 0..10).await).await;
        assert!(timeout(Duration::from_secs(30), failure(tokens)).await.is_err(), "the stream has ended");
        let calls = calls.load(Ordering::Relaxed);
        assert!((15..40).contains(&calls), "{calls} calls");
        Ok(())
    });
}
