//! Discards the rest of a refused request.
//!
//! Closing a socket with unread data resets the connection. The client then sees a network error instead of the
//! response, and many clients do not read before they have sent everything.

use std::{pin::pin, time::Duration};

use futures::{Stream, StreamExt, stream};
use http_body_util::BodyExt;
use hyper::{
    Method, Response, StatusCode, Version,
    body::Body as _,
    header::{CONNECTION, EXPECT, HeaderValue},
    http::request::Parts,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    time::timeout,
};

use crate::{body::RequestBody, routes::Body};

/// Discards the rest of a request's body in the background, for at most `limit`.
pub(crate) fn discard_body(request: &Parts, body: RequestBody, response: &mut Response<Body>, limit: Duration) {
    if body.is_end_stream() {
        return;
    }
    let is_slow = response.status() == StatusCode::REQUEST_TIMEOUT;
    // The connection is reused only if the body is certain to follow, and the response has a body too. After an empty
    // response, hyper would accept any number of further requests while the client reads slowly.
    let is_reusable = request.method == Method::POST
        && !is_slow
        && !request.headers.contains_key(EXPECT)
        && body.size_hint().upper().is_some_and(|bytes| bytes <= REUSED_BYTES_MAX);
    if !is_reusable && request.version <= Version::HTTP_11 {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    if !is_slow {
        tokio::spawn(discard(body.into_data_stream().map(|data| data.ok().map(|data| data.len())), limit));
    }
}

/// Discards what a client sends after a request that could not be parsed, for at most `limit`.
pub(crate) async fn discard_input(socket: impl AsyncRead + Unpin, limit: Duration) {
    let reads = stream::unfold((socket, vec![0; 16 * 1024]), |(mut socket, mut buffer)| async move {
        let bytes = socket.read(&mut buffer).await.ok().filter(|bytes| *bytes > 0);
        Some((bytes, (socket, buffer)))
    });
    discard(reads, limit).await;
}

/// Consumes `reads`, which yields their sizes or `None` after an error, until it ends or reaches a limit.
async fn discard(reads: impl Stream<Item = Option<usize>>, limit: Duration) {
    let all = async {
        let mut reads = pin!(reads);
        let mut total = 0;
        while total < DISCARDED_BYTES_MAX
            && let Ok(Some(Some(bytes))) = timeout(PAUSE_MAX, reads.next()).await
        {
            total += bytes;
        }
    };
    let _ = timeout(limit, all).await;
}

const REUSED_BYTES_MAX: u64 = 64 * 1024;
const DISCARDED_BYTES_MAX: usize = 256 << 20;

/// A client that sends nothing for this long is assumed to be reading the response.
const PAUSE_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Returns how many seconds a client is served if it sends `bytes` after each `pause`.
    async fn seconds(bytes: usize, pause: u64) -> u64 {
        let start = Instant::now();
        let reads = stream::repeat(Some(bytes)).then(async |read| {
            sleep(Duration::from_secs(pause)).await;
            read
        });
        discard(reads, Duration::from_secs(30)).await;
        start.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn discarding_ends_after_a_pause_the_time_limit_or_the_size_limit() {
        assert_eq!([seconds(1, 60).await, seconds(1, 1).await, seconds(64 << 20, 1).await], [2, 30, 4]);
    }
}
