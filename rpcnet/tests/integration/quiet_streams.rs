//! Quiet subscriptions beside other streams, on a link with a long round trip.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use rpcnet::{Target, prelude::*, stream};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split},
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

const ROUND_TRIP: Duration = Duration::from_millis(100);
const BUFFER_BYTES: usize = 1 << 16;

#[rpcnet::service]
trait Board {
    async fn watch(&self) -> impl Stream<Item = u8> {
        stream::iter([1]).chain(stream::pending())
    }

    async fn download(&self) -> impl Stream<Item = Bytes> {
        stream::iter(0..16).map(|_| vec![7; 32 << 10].into())
    }
}

impl Board for () {}

/// Copies bytes with a delay of half a round trip.
async fn delay(mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>) {
    let (sender, mut in_transit) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut bytes = Vec::with_capacity(BUFFER_BYTES);
        while let Ok(1..) = from.read_buf(&mut bytes).await {
            let _ = sender.send((Instant::now() + ROUND_TRIP / 2, bytes.split_off(0)));
        }
    });
    while let Some((arrival, bytes)) = in_transit.recv().await {
        sleep_until(arrival).await;
        let _ = to.write_all(&bytes).await;
    }
}

fn link_to(server: Server) -> Target {
    let server = Arc::new(server);
    Target::from_streams("link", move || {
        let [(client, near), (served, far)] = [(); 2].map(|()| duplex(BUFFER_BYTES));
        let [(from_near, to_near), (from_far, to_far)] = [near, far].map(split);
        tokio::spawn(delay(from_near, to_far));
        tokio::spawn(delay(from_far, to_near));
        std::future::ready(server.serve_stream(served, None, None).map(|()| client).map_err(io::Error::other))
    })
}

#[tokio::test(start_paused = true)]
async fn quiet_subscriptions_add_no_round_trip_to_each_download() -> Result<(), Box<dyn std::error::Error>> {
    let server = Server::builder(ServerConfig::without_tls().with_simulated_network().build()?);
    let target = link_to(server.service(BoardServer::new(())).start().await?);
    let client = BoardClient::connect(target, ClientConfig::without_tls().with_simulated_network().build()?).await?;
    for subscriptions in (5..=100).step_by(5) {
        for _ in 0..5 {
            tokio::spawn(client.watch().await?.count());
        }
        let mut last = Duration::ZERO;
        for _ in 0..3 {
            sleep(Duration::from_secs(2)).await;
            let start = Instant::now();
            assert_eq!(client.download().await?.count().await, 16);
            last = start.elapsed();
        }
        assert!(last < ROUND_TRIP * 3 / 2, "{last:?} beside {subscriptions} subscriptions");
    }
    Ok(())
}
