//! Makes the calls of one client.

use std::time::Duration;

use futures::future::join_all;
use rpcnet::{prelude::*, stream};
use tokio::{sync::oneshot, time::timeout};

use super::{
    Plan,
    plan::{Kind, Reader},
    service::{Call, Readers, StoreClient, until},
};

/// The time after which a call counts as hung.
pub(super) const PATIENCE: Duration = Duration::from_secs(900);

/// Makes the calls of the client with this `index`, and returns the errors.
pub(super) async fn run(plan: &Plan, index: usize, client: Client) -> Vec<String> {
    let client = StoreClient::new(client).with_timeout(2 * PATIENCE);
    let readers = Readers::default();
    let calls = plan.bursts.iter().enumerate().flat_map(|(number, &burst)| {
        let count = (index..burst.calls).step_by(plan.clients).len();
        let turn = move |started| if burst.reader == Reader::InReverseOrder { count - 1 - started } else { started };
        (0..count).map(move |started| Call { burst, group: (number, index), turn: turn(started) })
    });
    let tasks = calls.map(|call| {
        let (client, readers) = (client.clone(), readers.clone());
        tokio::spawn(async move {
            until(call.burst.start).await;
            let result = timeout(PATIENCE, make(call, &client, &readers)).await.unwrap_or(Err("hangs".into()));
            result.err().map(|error| format!("burst {}: {error}", call.group.0))
        })
    });
    join_all(tasks).await.into_iter().filter_map(|task| task.expect("no panic")).collect()
}

pub(super) async fn make(call: Call, client: &StoreClient<Client>, readers: &Readers) -> Result<(), String> {
    let text = |error: CallError<String>| error.to_string();
    match call.burst.kind {
        Kind::Put => client.put(call, call.item(0)).await.map_err(text),
        Kind::Get => readers.read(call, stream::iter([client.get(call).await])).await,
        Kind::Exchange => {
            let item = client.exchange(call, call.item(0)).await.map_err(text)?;
            if item == call.item(0) { Ok(()) } else { Err("the response is wrong".into()) }
        }
        Kind::Download => readers.read(call, client.download(call).await.map_err(text)?).await,
        Kind::Upload => client.upload(call, call.items()).await.map_err(text),
        Kind::Chat => {
            let (written, all_written) = oneshot::channel::<()>();
            let end = stream::once(async move { drop(written) }).filter_map(async |()| None);
            let items = client.chat(call.items().chain(end)).await.map_err(text)?;
            if call.burst.reader == Reader::WritesFirst {
                let _ = all_written.await;
            }
            readers.read(call, items).await
        }
    }
}
