//! Converts streams of responses to server-sent events.

use std::{convert::Infallible, time::Duration};

use hyper::body::{Bytes, Frame};
use rpcnet::{
    JsonStream,
    prelude::{Stream, StreamExt},
    stream,
};
use tokio::time::timeout;

use crate::{position::Position, problem::Problem};

/// Converts the items to events. The last event says whether the stream is complete. `guard` is dropped at the end.
pub(crate) fn events(
    items: JsonStream,
    position: Option<Position>,
    guard: impl Send + 'static,
) -> impl Stream<Item = Result<Frame<Bytes>, Infallible>> + Send {
    stream::unfold(Some((items, position, guard)), |call| async move {
        let (mut items, mut position, guard) = call?;
        let (event, next) = match timeout(HEARTBEAT, items.next()).await {
            Ok(Some(Ok(item))) => {
                let id = position.as_mut().and_then(|position| position.id(&item)).map(|id| format!("id: {id}\n"));
                (event(id.as_deref().unwrap_or_default(), &item), Some((items, position, guard)))
            }
            Ok(Some(Err(error))) => (event("event: error\n", &Problem::from(error).to_json()), None),
            Ok(None) => (event("event: end\n", "null"), None),
            // Sends a comment, so that the connection fails if the client is gone.
            Err(_) => (":\n\n".to_owned(), Some((items, position, guard))),
        };
        Some((Ok(Frame::data(event.into())), next))
    })
}

/// Returns an event with the lines `fields`, and `json` as its data. Each line of the JSON text becomes a `data` field.
fn event(fields: &str, json: &str) -> String {
    let mut event = fields.to_owned();
    for line in json.split(['\r', '\n']) {
        event += "data: ";
        event += line;
        event += "\n";
    }
    event += "\n";
    event
}

/// If no item is sent for this long, an SSE comment is sent, to detect whether the client is still connected.
const HEARTBEAT: Duration = Duration::from_secs(15);
