//! Limits the number of streams whose clients do not read.
//!
//! A server without credit continues to send until the window of such a stream is full. All calls share the window of
//! the channel's connection, so too many of these streams would block the others.

use std::{collections::VecDeque, pin::pin, time::Duration};

use parking_lot::Mutex;
use rpcnet::ResponseStream;
use tokio::{sync::oneshot, time::timeout};

/// The streams that wait for their clients.
#[derive(Debug)]
pub struct StalledStreams {
    /// The limit that the user has set. It also applies to streams with credit.
    max: Option<usize>,
    /// Dropping a sender evicts its stream.
    oldest_first: Mutex<VecDeque<oneshot::Sender<()>>>,
}

impl StalledStreams {
    /// Permits `max` waiting streams, or else the default number of those without credit.
    pub fn new(max: Option<usize>) -> Self {
        Self { max, oldest_first: Mutex::default() }
    }

    /// Returns whether a stream must wait with [`StalledStreams::wait`].
    pub fn limits<T, E>(&self, stream: &ResponseStream<T, E>) -> bool {
        self.max.is_some() || stream.can_block_others()
    }

    /// Waits until a client has `read`. Returns `None` if its stream is evicted first.
    pub async fn wait<T>(&self, read: impl Future<Output = T>) -> Option<T> {
        let mut read = pin!(read);
        if let Ok(output) = timeout(UNREAD_MIN, &mut read).await {
            return Some(output);
        }
        tokio::select! {
            biased;
            output = read => Some(output),
            _ = self.enter() => None,
        }
    }

    fn enter(&self) -> oneshot::Receiver<()> {
        let (sender, evicted) = oneshot::channel();
        let mut streams = self.oldest_first.lock();
        streams.retain(|stream| !stream.is_closed());
        streams.push_back(sender);
        if streams.len() > self.max.unwrap_or(STALLED_MAX) {
            streams.pop_front();
        }
        evicted
    }
}

/// If a client has read nothing of its response for this long, it can be evicted in favour of others. Clients that
/// receive a large response usually pause for less time.
pub const UNREAD_MIN: Duration = Duration::from_secs(1);

/// The default limit. Each stream can occupy 1 MiB of the connection's window.
const STALLED_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn evicts_the_longest_waiting_stream_beyond_the_limit() {
        let stalled = StalledStreams::new(Some(2));
        let survives = async |start_ms: u64, pause_ms: u64| {
            sleep(Duration::from_millis(start_ms)).await;
            stalled.wait(sleep(Duration::from_millis(pause_ms))).await.is_some()
        };
        let all = tokio::join!(survives(0, 9000), survives(10, 9000), survives(20, 9000), survives(30, 900));
        assert_eq!(all, (false, true, true, true));
        let all = tokio::join!(survives(0, 9000), survives(10, 2000), survives(3000, 9000));
        assert_eq!(all, (true, true, true), "a stream whose client has read no longer counts");
    }
}
