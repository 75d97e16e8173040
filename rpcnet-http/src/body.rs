//! Limits the memory for the bodies of requests and responses.

use std::{pin::pin, sync::Arc, time::Duration};

use http_body_util::{BodyExt, combinators::UnsyncBoxBody};
use hyper::{
    StatusCode,
    body::{Body, Bytes},
};
use rpcnet::ErrorKind;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout_at},
};

use crate::problem::Problem;

/// The body of a request, from any HTTP server.
pub(crate) type RequestBody = UnsyncBoxBody<Bytes, String>;

pub(crate) fn boxed(body: impl Body<Data = Bytes, Error: ToString> + Send + 'static) -> RequestBody {
    body.map_err(|error| error.to_string()).boxed_unsync()
}

/// The text of a body, and the permits for the memory that it uses.
#[derive(Debug)]
pub(crate) struct Text {
    pub(crate) text: String,
    pub(crate) memory: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for Text {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

/// Adds the permits for `more` bytes of a body that has `length` bytes. Returns `false` if too little memory is left.
pub(crate) fn reserve(
    permits: &mut Option<OwnedSemaphorePermit>,
    length: usize,
    more: usize,
    memory: &Arc<Semaphore>,
) -> bool {
    let counted = more.saturating_sub(UNCOUNTED_BYTES.saturating_sub(length));
    let permit = u32::try_from(counted).ok().and_then(|bytes| Arc::clone(memory).try_acquire_many_owned(bytes).ok());
    let Some(permit) = permit else { return false };
    match permits {
        Some(permits) => permits.merge(permit),
        None => *permits = Some(permit),
    }
    true
}

/// Reads a body of up to `bytes_max` bytes. Each byte after the first [`UNCOUNTED_BYTES`] of the body takes a permit
/// from `memory`.
///
/// Fails if the client sends less than 1 KiB/s for the duration of `idle_timeout`.
pub(crate) async fn read<B>(
    body: B,
    bytes_max: usize,
    memory: &Arc<Semaphore>,
    idle_timeout: Duration,
) -> Result<Text, Problem>
where
    B: Body<Data = Bytes, Error: ToString>,
{
    let too_large = || {
        let message = format!("the request is larger than {bytes_max} bytes");
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, ErrorKind::MessageTooLarge, message)
    };
    let invalid = |kind, message| Problem::new(StatusCode::BAD_REQUEST, kind, message);
    if body.size_hint().lower() > bytes_max as u64 {
        return Err(too_large());
    }
    let mut body = pin!(body);
    let (mut text, mut permits) = (Vec::new(), None::<OwnedSemaphorePermit>);
    let progress_min = (SENT_BYTES_PER_SECOND * idle_timeout.as_secs_f64()) as usize;
    // In each interval, the client has to send `progress_min` bytes. `end` is the end of the current interval, and
    // `bytes_before` the size of the text at its start.
    let (mut end, mut bytes_before) = (Instant::now() + idle_timeout, 0);
    loop {
        let Ok(frame) = timeout_at(end, body.frame()).await else {
            let message = "the client sends its request too slowly, or not at all";
            return Err(Problem::new(StatusCode::REQUEST_TIMEOUT, ErrorKind::DeadlineExceeded, message));
        };
        let Some(frame) = frame else { break };
        let frame = frame.map_err(|error| invalid(ErrorKind::Stream, error.to_string()))?;
        let Some(data) = frame.data_ref() else { continue };
        if data.len() > bytes_max - text.len() {
            return Err(too_large());
        }
        if !reserve(&mut permits, text.len(), data.len(), memory) {
            let message = "the gateway has no memory left for large requests";
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, ErrorKind::Overloaded, message));
        }
        // Copy the data. Otherwise, even a single byte would keep its whole read buffer in memory.
        text.extend_from_slice(data);
        if text.len() - bytes_before >= progress_min {
            (end, bytes_before) = (Instant::now() + idle_timeout, text.len());
        }
    }
    let text = String::from_utf8(text)
        .map_err(|_| invalid(ErrorKind::Serialization, "the request is not UTF-8".to_owned()))?;
    Ok(Text { text, memory: permits })
}

/// The minimum speed of clients that send a request. It is the same as for clients of an rpcnet server.
const SENT_BYTES_PER_SECOND: f64 = 1024.0;

/// Reserves memory for the text of a response until the client has received it. Returns `None` if too little memory is
/// left.
pub(crate) fn counted(text: String, memory: &Arc<Semaphore>) -> Option<Bytes> {
    if text.len() <= UNCOUNTED_BYTES {
        return Some(text.into());
    }
    let memory = Arc::clone(memory).try_acquire_many_owned(u32::try_from(text.len()).ok()?).ok()?;
    Some(Bytes::from_owner(Text { text, memory: Some(memory) }))
}

/// The maximum size in bytes of requests and responses that do not count towards the memory limits. Such calls succeed
/// even while a client uses all of the memory for large ones.
const UNCOUNTED_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http_body_util::StreamBody;
    use hyper::body::Frame;
    use rpcnet::stream;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// A read buffer, which exists until its last slice is dropped.
    struct Buffer {
        _alive: Arc<()>,
    }

    impl AsRef<[u8]> for Buffer {
        fn as_ref(&self) -> &[u8] {
            b"a"
        }
    }

    #[tokio::test]
    async fn tiny_chunks_do_not_keep_their_read_buffers_alive() {
        let buffers = Arc::new(());
        let pieces = (0..1000).map(|_| {
            assert!(Arc::strong_count(&buffers) <= 3, "{} buffers are alive", Arc::strong_count(&buffers) - 1);
            Ok::<_, Infallible>(Frame::data(Bytes::from_owner(Buffer { _alive: Arc::clone(&buffers) })))
        });
        let read = read(StreamBody::new(stream::iter(pieces)), 1000, &Arc::new(Semaphore::new(1000)), TIMEOUT)
            .await
            .expect("a small body");
        assert_eq!(read.text, "a".repeat(1000));
    }

    #[test]
    fn large_responses_count_towards_the_memory_limit_until_they_are_dropped() {
        let memory = Arc::new(Semaphore::new(UNCOUNTED_BYTES + 1));
        let text = |bytes| "a".repeat(bytes);
        let first = counted(text(UNCOUNTED_BYTES + 1), &memory).expect("enough memory");
        assert!(counted(text(UNCOUNTED_BYTES + 1), &memory).is_none());
        assert!(counted(text(UNCOUNTED_BYTES), &memory).is_some());
        let part = first.slice(1..2);
        drop(first);
        assert_eq!(memory.available_permits(), 0);
        drop(part);
        assert_eq!(memory.available_permits(), UNCOUNTED_BYTES + 1);
    }

    #[tokio::test]
    async fn only_large_requests_share_a_memory_limit() {
        let memory = Arc::new(Semaphore::new(15));
        let read = async |bytes: usize| {
            let body = http_body_util::Full::new(Bytes::from(vec![b'a'; bytes]));
            read(body, UNCOUNTED_BYTES + 10, &memory, TIMEOUT).await
        };
        let first = read(UNCOUNTED_BYTES + 10).await.expect("enough memory");
        assert!(read(UNCOUNTED_BYTES + 10).await.is_err());
        assert!(read(UNCOUNTED_BYTES).await.is_ok());
        drop(first);
        assert!(read(UNCOUNTED_BYTES + 10).await.is_ok());
        assert!(read(UNCOUNTED_BYTES + 11).await.is_err());
    }

    /// Reads a body of which `bytes` arrive each second for two minutes.
    async fn upload(bytes: usize) -> Result<Text, Problem> {
        let pieces = stream::unfold(0, async |second| {
            tokio::time::sleep(Duration::from_secs(1)).await;
            (second < 120).then(|| (Ok::<_, Infallible>(Frame::data(vec![b'a'; bytes].into())), second + 1))
        });
        read(StreamBody::new(pieces), 1 << 20, &Arc::new(Semaphore::new(1 << 20)), TIMEOUT).await
    }

    #[tokio::test(start_paused = true)]
    async fn long_uploads_succeed_above_the_minimum_speed() {
        assert_eq!(upload(1100).await.expect("steady").text.len(), 120 * 1100);
        let start = Instant::now();
        assert_eq!(upload(900).await.expect_err("too slow").into_response().status(), StatusCode::REQUEST_TIMEOUT);
        assert_eq!(start.elapsed(), TIMEOUT);
    }
}
