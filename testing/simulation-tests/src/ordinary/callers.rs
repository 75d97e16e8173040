//! Makes the calls of a plan, and records the failures of the well-behaved callers.

use std::{sync::Arc, time::Duration};

use futures::TryStreamExt;
use parking_lot::Mutex;
use rpcnet::{AnyChannel, CallError, HandlerError};
use tokio::time::{Instant, sleep_until};

use super::{
    Plan, Setup,
    plan::{Call, Method, TIMEOUT},
    service::ShopClient,
};

#[derive(Debug, Default)]
pub(super) struct Failures {
    /// The failed unary calls, in the order of their ends.
    pub(super) calls: Vec<Failure>,
    /// The errors that have ended subscriptions.
    pub(super) subscriptions: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Failure {
    pub(super) at: Duration,
    pub(super) error: String,
}

/// Runs the application until its last short call has ended. `channel` returns the channel for an affinity key.
pub(super) async fn run(
    plan: &Plan,
    setup: Setup,
    start: Instant,
    channel: impl Fn(Option<u32>) -> AnyChannel,
) -> Failures {
    let failures = Arc::new(Mutex::new(Failures::default()));
    for &pause in &plan.subscriptions {
        let client = ShopClient::new(channel(None));
        let failures = Arc::clone(&failures);
        tokio::spawn(async move {
            let error = subscribe(client, pause).await.err().map(|error| error.to_string());
            failures.lock().subscriptions.push(error.unwrap_or_default());
        });
    }
    for &call in &plan.calls {
        sleep_until(start + call.at).await;
        let result = send(ShopClient::new(channel(call.session)), call, setup);
        let failures = Arc::clone(&failures);
        tokio::spawn(async move {
            if let Some(error) = result.await.err().filter(|_| call.is_well_behaved) {
                failures.lock().calls.push(Failure { at: start.elapsed(), error: error.to_string() });
            }
        });
    }
    sleep_until(start + plan.end + TIMEOUT).await;
    std::mem::take(&mut failures.lock())
}

async fn send(client: ShopClient<AnyChannel>, call: Call, setup: Setup) -> Result<(), CallError<HandlerError>> {
    let client = client.with_timeout(call.timeout);
    match (setup, call.method) {
        (Setup::Default, Method::Read) => client.read(call.work).await,
        (Setup::Default, Method::Write) => client.write(call.work).await,
        (Setup::Reference, Method::Read) => client.reference_read(call.work).await,
        (Setup::Reference, Method::Write) => client.reference_write(call.work).await,
    }
}

async fn subscribe(client: ShopClient<AnyChannel>, pause: Duration) -> turmoil::Result {
    let mut versions = client.watch(0, pause).await?;
    while versions.try_next().await?.is_some() {}
    Ok(())
}
