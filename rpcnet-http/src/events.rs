//! Converts streams of responses to server-sent events.

use std::{convert::Infallible, sync::Arc, time::Duration};

use futures::{FutureExt, StreamExt, stream};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::{
    Response,
    body::{Bytes, Frame},
    header::{CONTENT_TYPE, HeaderValue},
};
use rpcnet::{Channel, Executed, channels::JsonStream};
use rpcnet_gateway::DrainPhase;
use tokio::{sync::mpsc, task::JoinSet, time::timeout};

use crate::{
    body,
    call::Form,
    meters::{self, Gauge},
    position::{NO_POSITION, Position},
    problem::Problem,
    routes::Body,
    state::State,
};

/// Returns a response with an event for each item. The last event says whether the stream is complete. `guard` is
/// dropped with the body.
///
/// A task reads the items, so that the call can be cancelled even while the HTTP server does not poll the body.
pub(crate) fn response<C: Channel>(
    state: &Arc<State<C>>,
    items: JsonStream,
    position: Option<Position>,
    form: Form,
    guard: impl Send + 'static,
) -> Response<Body> {
    let (sender, events) = mpsc::channel(1);
    let state = Arc::clone(state);
    let mut in_flight = state.drain.begin();
    let mut task = JoinSet::new();
    let guard = (guard, in_flight.clone(), meters::count(Gauge::Streams));
    // A client that reconnects by itself before the first item must not run the method again either.
    let start = (form == Form::Events && position.is_none()).then(|| Ok(format!("id: {NO_POSITION}\n\n").into()));
    task.spawn(async move {
        let result = tokio::select! {
            biased;
            () = in_flight.reached(DrainPhase::Cancelling) => Err(Problem::stopped(Executed::Yes)),
            result = pump(&state, items, Encoder { position, form }, sender) => result,
        };
        last_event(&state, form, result.as_ref().err())
    });
    let frames = stream::unfold(Some((events, task, guard)), |stream| async move {
        let (mut events, mut task, guard) = stream?;
        Some(match events.recv().await {
            Some(event) => (Ok(event), Some((events, task, guard))),
            None => (task.join_next().await?, None),
        })
    });
    // The task fails only if it panics or its runtime stops. The last event is then missing, as after a crash.
    let frames =
        stream::iter(start).chain(frames).map(|event| Ok::<_, Infallible>(Frame::data(event.unwrap_or_default())));
    with_headers(StreamBody::new(frames).boxed_unsync())
}

/// Returns a response of the form [`Form::Events`] whose only event is an error.
pub(crate) fn failure<C>(state: &State<C>, problem: &Problem) -> Response<Body> {
    with_headers(Full::new(last_event(state, Form::Events, Some(problem))).boxed_unsync())
}

pub(crate) fn is_stream(response: &Response<Body>) -> bool {
    response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind == EVENT_STREAM)
}

const EVENT_STREAM: &str = "text/event-stream";

fn with_headers(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
    rpcnet_gateway::response_headers::mark_as_stream(headers);
    response
}

/// Sends the events of all items. Reads an item only when the HTTP server has taken the previous events.
async fn pump<C>(
    state: &State<C>,
    mut items: JsonStream,
    mut encoder: Encoder,
    sender: mpsc::Sender<Bytes>,
) -> Result<(), Problem> {
    loop {
        // If the body is gone, the last event has no reader.
        let Ok(room) = sender.reserve().await else { return Err(Problem::stopped(Executed::Yes)) };
        let mut batch = String::new();
        let mut next = timeout(HEARTBEAT, items.next()).await.ok();
        let end = loop {
            match next {
                Some(Some(Ok(item))) => batch += &encoder.item(&item),
                Some(Some(Err(error))) => break Some(Err(error.into())),
                Some(None) => break Some(Ok(())),
                None => break None,
            }
            next = if batch.len() < BATCH_BYTES { items.next().now_or_never() } else { None };
        };
        if !batch.is_empty() {
            room.send(body::counted(batch, &state.event_memory).ok_or_else(Problem::response_discarded)?);
        } else if end.is_none() {
            // Sends a comment, so that the connection fails if the client is gone.
            room.send(Bytes::from_static(b":\n\n"));
        }
        if let Some(end) = end {
            return end;
        }
    }
}

struct Encoder {
    position: Option<Position>,
    form: Form,
}

impl Encoder {
    fn item(&mut self, item: &str) -> String {
        let id = self.position.as_mut().and_then(|position| position.id(item));
        match (self.form, id) {
            // Every item has an id, so that a client that reconnects by itself cannot get the same items twice.
            (Form::Events, id) => {
                let id = id.as_deref().unwrap_or(NO_POSITION);
                event(&format!("id: {id}\n"), &format!(r#"{{"type":"item","item":{item}}}"#))
            }
            (_, Some(id)) => event(&format!("id: {id}\n"), item),
            (_, None) => event("", item),
        }
    }
}

fn last_event<C>(state: &State<C>, form: Form, error: Option<&Problem>) -> Bytes {
    meters::stream_end(error.map(Problem::kind));
    // A client that reconnects by itself would get new attempts for an abandoned stream.
    let id = if error.is_some_and(Problem::is_abandoned) { format!("id: {NO_POSITION}\n") } else { String::new() };
    let text = |error: Option<&Problem>| match (form, error.map(Problem::to_json)) {
        (Form::Events, None) => event("", r#"{"type":"end"}"#),
        (Form::Events, Some(error)) => event(&id, &format!(r#"{{"type":"error","error":{error}}}"#)),
        (_, None) => event("event: end\n", "null"),
        (_, Some(error)) => event(&format!("{id}event: error\n"), &error),
    };
    body::counted(text(error), &state.event_memory).unwrap_or_else(|| text(Some(&Problem::response_discarded())).into())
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

/// Items that have already arrived are written together, until their events have this size.
const BATCH_BYTES: usize = 16 * 1024;
