//! The body of a request with a single message.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use h2::RecvStream;
use hyper::{
    HeaderMap,
    body::{Body, Frame, SizeHint},
    header::CONTENT_LENGTH,
};

/// Counts the single requests of a connection that have not been read to their end.
#[derive(Default)]
pub(super) struct Singles(Arc<()>);

/// A body that the gateway reads without waiting for a handler, so it needs no buffer.
pub(super) struct SingleBody {
    stream: RecvStream,
    /// The rest of the announced length.
    remaining: Option<u64>,
    _counted: Arc<()>,
}

impl Singles {
    pub(super) fn add(&self, stream: RecvStream, headers: &HeaderMap) -> SingleBody {
        let remaining = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        SingleBody { stream, remaining, _counted: Arc::clone(&self.0) }
    }

    pub(super) fn is_empty(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

impl Body for SingleBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Some(data) = ready!(self.stream.poll_data(cx)?) else { return Poll::Ready(None) };
        self.stream.flow_control().release_capacity(data.len())?;
        self.remaining = self.remaining.map(|bytes| bytes.saturating_sub(data.len() as u64));
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn size_hint(&self) -> SizeHint {
        self.remaining.map(SizeHint::with_exact).unwrap_or_default()
    }
}
