//! Calls that end early or outlast their server: deadlines, cancellation and go-away.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use rpcnet::prelude::*;

use super::{connect, connection, error_of_kind, next};
use crate::{
    Outcome,
    case::{Case, cases, ensure, equal},
    platform::{Instant, spawn},
    samples::pattern,
    service::ConformanceClient,
};

pub(super) const CASES: &[Case<SocketAddr>] =
    cases![deadline_sent, deadline_enforced, cancel_unary, cancel_large_request, cancel_stream, go_away];

/// A timeout that is longer than any case, so that no deadline can stop a handler in place of a cancellation.
const LONG: Duration = Duration::from_secs(600);

/// A timeout that passes during a case. It leaves a busy machine enough time to start the handlers.
const SHORT: Duration = Duration::from_secs(3);

async fn deadline_sent(server: SocketAddr) -> Outcome {
    let left = connect(server).await?.with_timeout(LONG).milliseconds_left().await?;
    let is_close = left.is_some_and(|left| (560_000..=600_000).contains(&left));
    ensure(is_close, format!("expected nearly 600000 ms, got {left:?}"))
}

async fn deadline_enforced(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let (gate, impatient, start) = (client.new_gate().await?, client.with_timeout(SHORT), Instant::now());
    let is_timeout = |result| -> Outcome {
        error_of_kind(result, ErrorKind::DeadlineExceeded)?;
        ensure(start.elapsed() > SHORT * 9 / 10, format!("timed out after only {:?}", start.elapsed()))
    };
    let unary = async { is_timeout(impatient.pass(gate, Bytes::new()).await.map(drop)) };
    let streaming = async {
        let mut items = impatient.pass_streaming(gate).await?;
        equal(next(&mut items).await?, Some(1))?;
        is_timeout(next(&mut items).await.map(drop))
    };
    tokio::try_join!(unary, streaming)?;
    Ok(client.stopped(gate, 2).await?)
}

async fn cancel_unary(server: SocketAddr) -> Outcome {
    cancel(server, Bytes::new()).await
}

async fn cancel_large_request(server: SocketAddr) -> Outcome {
    cancel(server, pattern(100_000)).await
}

async fn cancel(server: SocketAddr, data: Bytes) -> Outcome {
    let client = connect(server).await?.with_timeout(LONG);
    let gate = client.new_gate().await?;
    // Drops the call when its handler has started.
    tokio::select! {
        result = client.pass(gate, data) => return Err(format!("the call ended early: {:?}", result.map(drop)).into()),
        arrived = client.arrived(gate, 1) => arrived?,
    }
    Ok(client.stopped(gate, 1).await?)
}

async fn cancel_stream(server: SocketAddr) -> Outcome {
    let client = connect(server).await?.with_timeout(LONG);
    let gate = client.new_gate().await?;
    let mut items = client.pass_streaming(gate).await?;
    equal(next(&mut items).await?, Some(1))?;
    drop(items);
    Ok(client.stopped(gate, 1).await?)
}

async fn go_away(server: SocketAddr) -> Outcome {
    let control = connect(server).await?;
    let (port, gate) = (control.start_server().await?, control.new_gate().await?);
    let connection = connection(SocketAddr::from(([127, 0, 0, 1], port))).await?;
    let client = ConformanceClient::new(connection.clone());

    let mut items = client.pass_streaming(gate).await?;
    let call = spawn(client.pass(gate, Bytes::from("in flight")));
    control.arrived(gate, 2).await?;
    let mut states = connection.watch_connection();
    let shutdown = spawn(control.shut_down(port));
    // The go-away has arrived when the client stops using the connection for new calls.
    while states.state().is_connected() {
        states.changed().await.ok_or("the client was closed")?;
    }

    control.open(gate).await?;
    equal(call.await??, "in flight")?;
    for expected in [Some(1), Some(2), None] {
        equal(next(&mut items).await?, expected)?;
    }
    drop(items);
    Ok(shutdown.await??)
}
