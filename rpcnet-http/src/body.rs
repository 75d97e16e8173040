//! Limits the memory for the bodies of requests and responses.

use std::{pin::pin, sync::Arc, time::Duration};

use http_body_util::{BodyExt, combinators::UnsyncBoxBody};
use hyper::{
    HeaderMap, StatusCode,
    body::{Body, Bytes},
    header::CONTENT_ENCODING,
};
use rpcnet::ErrorKind;
use rpcnet_gateway::{Account, Charge, additional_capacity};
use tokio::time::{Instant, timeout_at};

use crate::problem::Problem;

/// The body of a request, from any HTTP server.
pub(crate) type RequestBody = UnsyncBoxBody<Bytes, String>;

pub(crate) fn boxed(body: impl Body<Data = Bytes, Error: ToString> + Send + 'static) -> RequestBody {
    body.map_err(|error| error.to_string()).boxed_unsync()
}

/// The UTF-8 of a body, and the memory that counts for it.
#[derive(Debug)]
pub(crate) struct Text<T = Vec<u8>> {
    pub(crate) text: T,
    pub(crate) memory: Charge,
}

impl<T: AsRef<[u8]>> AsRef<[u8]> for Text<T> {
    fn as_ref(&self) -> &[u8] {
        self.text.as_ref()
    }
}

/// Counts the memory of a body that grows to `length` bytes. Returns `false` if too little memory is left.
pub(crate) fn reserve(memory: &mut Charge, length: usize) -> bool {
    memory.grow_to(length.saturating_sub(UNCOUNTED_BYTES)).is_ok()
}

/// Reads a body of up to `bytes_max` bytes. The bytes after the first [`UNCOUNTED_BYTES`] count towards `memory`.
///
/// Fails if the client sends less than 1 KiB/s for the duration of `idle_timeout`.
pub(crate) async fn read<B>(
    body: B,
    headers: &HeaderMap,
    bytes_max: usize,
    memory: &Arc<Account>,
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
    let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if announced > bytes_max {
        return Err(too_large());
    }
    let mut body = pin!(body);
    let mut text = Vec::new();
    let mut memory = Charge::empty(memory);
    let progress_min = (SENT_BYTES_PER_SECOND * idle_timeout.as_secs_f64()) as usize;
    // In each interval, the client has to send `progress_min` bytes. `end` is the end of the current interval, and
    // `bytes_before` the size of the text at its start.
    let mut end = Instant::now() + idle_timeout;
    let mut bytes_before = 0;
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
        if !reserve(&mut memory, text.len() + data.len()) {
            return Err(no_memory_for_request());
        }
        if text.capacity() - text.len() < data.len() {
            text.reserve(additional_capacity(text.len(), data.len(), announced));
        }
        // Copy the data. Otherwise, even a single byte would keep its whole read buffer in memory.
        text.extend_from_slice(data);
        if text.len() - bytes_before >= progress_min {
            end = Instant::now() + idle_timeout;
            bytes_before = text.len();
        }
    }
    Ok(Text { text: decode(text, headers)?, memory })
}

/// Returns the text of a body without its byte order mark, or an error that names the form of other bytes.
fn decode(mut bytes: Vec<u8>, headers: &HeaderMap) -> Result<Vec<u8>, Problem> {
    if bytes.starts_with(BYTE_ORDER_MARK) {
        bytes.drain(..BYTE_ORDER_MARK.len());
    }
    if simdutf8::basic::from_utf8(&bytes).is_ok() {
        return Ok(bytes);
    }
    let is_compressed = headers.get(CONTENT_ENCODING).is_some_and(|coding| coding != "identity");
    let message = match bytes.first_chunk() {
        _ if is_compressed => "the request is compressed: send it without `Content-Encoding`",
        Some(&GZIP_START) => "the request is compressed with gzip: send the JSON itself",
        _ => return Err(not_utf8()),
    };
    Err(Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Serialization, message))
}

pub(crate) fn not_utf8() -> Problem {
    let message = "the request is not UTF-8: save or encode it as UTF-8";
    Problem::new(StatusCode::BAD_REQUEST, ErrorKind::Serialization, message)
}

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
const GZIP_START: [u8; 2] = [0x1f, 0x8b];

pub(crate) fn no_memory_for_request() -> Problem {
    let message = "the gateway has no memory left for large requests";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, ErrorKind::Overloaded, message)
}

/// The minimum speed of clients that send a request. It is the same as for clients of an rpcnet server.
const SENT_BYTES_PER_SECOND: f64 = 1024.0;

/// Reserves memory for the text of a response until the client has received it. Returns `None` if too little memory is
/// left.
pub(crate) fn counted(text: impl Into<Bytes>, memory: &Arc<Account>) -> Option<Bytes> {
    let text: Bytes = text.into();
    if text.len() <= UNCOUNTED_BYTES {
        return Some(text);
    }
    let memory = memory.charge(text.len()).ok()?;
    Some(Bytes::from_owner(Text { text, memory }))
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
        let read =
            read(StreamBody::new(stream::iter(pieces)), &HeaderMap::new(), 1000, &Account::for_everyone(1000), TIMEOUT)
                .await
                .expect("a small body");
        assert_eq!(read.text, b"a".repeat(1000));
    }

    #[test]
    fn large_responses_count_towards_the_memory_limit_until_they_are_dropped() {
        let memory = Account::for_everyone(UNCOUNTED_BYTES + 1);
        let text = |bytes| "a".repeat(bytes);
        let first = counted(text(UNCOUNTED_BYTES + 1), &memory).expect("enough memory");
        assert!(counted(text(UNCOUNTED_BYTES + 1), &memory).is_none());
        assert!(counted(text(UNCOUNTED_BYTES), &memory).is_some());
        let part = first.slice(1..2);
        drop(first);
        assert!(memory.charge(1).is_err());
        drop(part);
        assert!(memory.charge(UNCOUNTED_BYTES + 1).is_ok());
    }

    #[tokio::test]
    async fn only_large_requests_share_a_memory_limit() {
        let memory = Account::for_everyone(15);
        let read = async |bytes: usize| {
            let body = http_body_util::Full::new(Bytes::from(vec![b'a'; bytes]));
            read(body, &HeaderMap::new(), UNCOUNTED_BYTES + 10, &memory, TIMEOUT).await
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
        read(StreamBody::new(pieces), &HeaderMap::new(), 1 << 20, &Account::for_everyone(1 << 20), TIMEOUT).await
    }

    #[tokio::test(start_paused = true)]
    async fn long_uploads_succeed_above_the_minimum_speed() {
        assert_eq!(upload(1100).await.expect("steady").text.len(), 120 * 1100);
        let start = Instant::now();
        assert_eq!(upload(900).await.expect_err("too slow").into_response().status(), StatusCode::REQUEST_TIMEOUT);
        assert_eq!(start.elapsed(), TIMEOUT);
    }
}
