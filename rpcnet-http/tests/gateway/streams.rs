//! The forms of streams, many streams, and readers that stall.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tagged_events_end_with_end_or_error() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let events = async |body: &str, headers: &str| -> Result<Vec<serde_json::Value>, Box<dyn Error>> {
        let (status, text) = post(gateway.local_addr(), "watch/events", body, headers).await?;
        assert_eq!(status, 200);
        Ok(text.lines().filter_map(|line| line.strip_prefix("data: ")).map(str::parse).collect::<Result<_, _>>()?)
    };
    let expected = [serde_json::json!({"type": "item", "item": 1}), serde_json::json!({"type": "end"})];
    assert_eq!(events(r#"{"to":1}"#, "").await?, expected);
    for (body, headers, items, kind) in [
        (r#"{"to":3}"#, "", 2, "APPLICATION"),
        ("{}", "", 0, "SERIALIZATION"),
        // A client that reconnects by itself sends the id of the last item.
        (r#"{"to":1}"#, "Last-Event-ID: -\r\n", 0, "TRUNCATED"),
    ] {
        let events = events(body, headers).await?;
        assert_eq!(events.len(), items + 1, "{events:?}");
        assert!(events[items]["type"] == "error" && events[items]["error"]["kind"] == kind, "{events:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tagged_events_forbid_a_repetition_before_the_first_item() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let (_, text) = post(gateway.local_addr(), "watch/events", r#"{"to":0}"#, "").await?;
    assert!(text.split_once("data: ").is_some_and(|(before, _)| before.contains("id: -\n\n")), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tagged_events_report_errors_of_unread_requests() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway.with_max_request_size(4)).await?;
    for (method, kind) in [("watch/events", "MESSAGE_TOO_LARGE"), ("removed/events", "UNKNOWN_METHOD")] {
        let (status, text) = post(gateway.local_addr(), method, r#"{"to":1}"#, "").await?;
        assert!(status == 200 && text.starts_with(r#"data: {"type":"error""#) && text.contains(kind), "{text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_returns_a_complete_stream_or_an_error_status() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let addr = gateway.local_addr();
    assert_eq!(post(addr, "watch/all", r#"{"to":0}"#, "").await?, (200, "[]".to_owned()));
    assert_eq!(post(addr, "watch/all", r#"{"to":2}"#, "").await?, (200, "[1,2]".to_owned()));
    assert_eq!(post(addr, "watch/all", r#"{"to":3}"#, "").await?.0, 422);
    let (status, text) = post(addr, "flood/all", "", "").await?;
    assert!(status == 500 && text.contains("MESSAGE_TOO_LARGE"), "{status} {text}");
    Ok(())
}

#[rpcnet::service(name = "shop.Orders")]
trait Feed {
    /// Returns the current value, and all later ones.
    async fn follow(&self) -> Result<impl Stream<Item = Result<u32, ()>>, ()>;
}

struct MyFeed(tokio::sync::watch::Sender<u32>);

impl Feed for MyFeed {
    async fn follow(&self) -> Result<impl Stream<Item = Result<u32, ()>>, ()> {
        let mut values = self.0.subscribe();
        values.mark_changed();
        Ok(stream::unfold(values, |mut values| async move {
            values.changed().await.ok()?;
            let value = *values.borrow_and_update();
            Some((Ok(value), values))
        }))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_ends_at_the_timeout_of_the_channel() -> TestResult {
    let (server, _) = serve(FeedServer::new(MyFeed(Default::default()))).await?;
    let config = ClientConfig::development().with_timeout(Duration::from_secs(2)).build()?;
    let gateway = Gateway::builder(Client::connect(server.local_addr(), config).await?);
    let gateway = gateway.with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    assert_eq!(post(gateway.local_addr(), "follow/all", "", "").await?.0, 504);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn serves_a_thousand_streams_by_default() -> TestResult {
    #[cfg(unix)]
    {
        use rustix::process::{Resource::Nofile, Rlimit, getrlimit, setrlimit};
        let limit = getrlimit(Nofile);
        setrlimit(Nofile, Rlimit { current: limit.current.map(|current| current.max(4096)), ..limit })?;
    }
    let values = tokio::sync::watch::Sender::new(1);
    let (_server, gateway) = serve(FeedServer::new(MyFeed(values.clone()))).await?;
    let mut readers = Vec::new();
    for _ in 0..1000 {
        let mut reader = begin(gateway.local_addr(), "follow").await?;
        read_until(&mut reader, "data: 1\n").await?;
        readers.push(reader);
    }
    assert_eq!(post(gateway.local_addr(), "follow", "", "").await?.0, 503);
    values.send(2)?;
    for reader in &mut readers {
        read_until(reader, "data: 2\n").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_and_streams_succeed_while_a_hundred_readers_stall() -> TestResult {
    let orders = MyOrders::default();
    let items = Arc::clone(&orders.flood_items);
    let hour = Duration::from_secs(3600);
    let (_server, gateway) =
        start_with(orders, |gateway| gateway.with_max_event_streams(10_000).with_stall_timeout(hour)).await?;
    let (addr, mut readers) = (gateway.local_addr(), Vec::new());
    for _ in 0..100 {
        readers.push(begin(addr, "flood").await?);
    }
    // Makes calls until the streams produce no more items, because all of them wait for their readers or have ended.
    let mut before = None;
    while before.replace(items.load(Ordering::Relaxed)) != Some(items.load(Ordering::Relaxed)) {
        for _ in 0..50 {
            assert_eq!(post(addr, "trace", "", "").await?.0, 200);
            assert_eq!(post(addr, "watch/all", r#"{"to":2}"#, "").await?, (200, "[1,2]".to_owned()));
        }
    }
    let mut healthy = begin(addr, "flood").await?;
    healthy.read_exact(&mut vec![0; 8 << 20]).await?;
    Ok(())
}
