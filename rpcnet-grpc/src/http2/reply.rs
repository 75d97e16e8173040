//! Writes a response to its stream.

use std::{
    cell::RefCell,
    future::poll_fn,
    task::{Context, Poll},
    time::SystemTime,
};

use bytes::Bytes;
use futures::FutureExt;
use h2::{Reason, SendStream, server::SendResponse};
use http_body_util::BodyExt;
use httpdate::HttpDate;
use hyper::{
    Response,
    body::Body,
    header::{CONTENT_LENGTH, DATE, HeaderValue},
};

use crate::ResponseBody;

/// Waits for a response and writes it. Drops it if the client resets the stream, which cancels the call.
pub(super) async fn send(
    respond: impl Future<Output = Response<ResponseBody>> + Unpin,
    reply: &mut SendResponse<Bytes>,
) -> Result<(), h2::Error> {
    let (mut head, body) = unless_reset(respond, |cx| reply.poll_reset(cx)).await?.into_parts();
    if let Some(date) = date() {
        head.headers.entry(DATE).or_insert(date);
    }
    let is_empty = body.is_end_stream();
    if let Some(bytes) = body.size_hint().exact().filter(|_| !is_empty) {
        head.headers.entry(CONTENT_LENGTH).or_insert_with(|| bytes.into());
    }
    let stream = reply.send_response(Response::from_parts(head, ()), is_empty);
    let stream = stream.inspect_err(|_| reply.send_reset(Reason::INTERNAL_ERROR))?;
    if is_empty { Ok(()) } else { send_body(body, stream).await }
}

async fn send_body(mut body: ResponseBody, mut stream: SendStream<Bytes>) -> Result<(), h2::Error> {
    while let Some(Ok(frame)) = unless_reset(body.frame(), |cx| stream.poll_reset(cx)).await? {
        let data = match frame.into_data() {
            Ok(data) => data,
            Err(trailers) => {
                stream.reserve_capacity(0);
                return stream.send_trailers(trailers.into_trailers().unwrap_or_default());
            }
        };
        if !data.is_empty() {
            until_writable(&mut stream).await?;
        }
        let is_last = body.is_end_stream();
        stream.send_data(data, is_last)?;
        if is_last {
            return Ok(());
        }
    }
    stream.send_data(Bytes::new(), true)
}

/// Waits for room in the client's window and in the send buffer. h2 then buffers data of any size.
async fn until_writable(stream: &mut SendStream<Bytes>) -> Result<(), h2::Error> {
    stream.reserve_capacity(1);
    while stream.capacity() == 0 {
        poll_fn(|cx| stream.poll_capacity(cx)).await.ok_or(Reason::CANCEL)??;
    }
    Ok(())
}

async fn unless_reset<F: Future + Unpin>(
    mut work: F,
    mut poll_reset: impl FnMut(&mut Context<'_>) -> Poll<Result<Reason, h2::Error>>,
) -> Result<F::Output, h2::Error> {
    let poll = |cx: &mut Context<'_>| match work.poll_unpin(cx) {
        Poll::Ready(output) => Poll::Ready(Ok(output)),
        Poll::Pending => poll_reset(cx).map(|reason| Err(reason?.into())),
    };
    poll_fn(poll).await
}

/// Returns the current time, which each thread formats once a second.
fn date() -> Option<HeaderValue> {
    thread_local! {
        static LAST: RefCell<Option<(HttpDate, HeaderValue)>> = const { RefCell::new(None) };
    }
    let now = HttpDate::from(SystemTime::now());
    LAST.with_borrow_mut(|last| {
        if last.as_ref().is_none_or(|(date, _)| *date != now) {
            *last = Some((now, HeaderValue::try_from(now.to_string()).ok()?));
        }
        last.as_ref().map(|(_, value)| value.clone())
    })
}
