//! The messages and the handlers' workload, which are the same for all measured systems.

use std::hint::black_box;
use std::time::Duration;

use bytes::Bytes;
use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// The message of echo calls. tonic encodes it with prost, and the other systems with serde.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Message {
    /// Identifies the call. The client checks the id in the response, to detect a response to another call.
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    /// Opaque bytes.
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) payload: Bytes,
}

/// The size of a message. gRPC methods need a message type where the other systems use a number.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Size {
    /// The payload size in bytes.
    #[prost(uint64, tag = "1")]
    pub(crate) bytes: u64,
}

/// An endless sequence of messages with ids from 0.
#[derive(Clone, Debug)]
pub(crate) struct Items {
    next: u64,
    payload: Bytes,
}

impl Items {
    /// Creates messages with a payload of `bytes` bytes.
    pub(crate) fn of(bytes: u64) -> Self {
        Self { next: 0, payload: payload(bytes) }
    }
}

impl Iterator for Items {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        let id = self.next;
        self.next += 1;
        Some(Message { id, payload: self.payload.clone() })
    }
}

/// Returns a payload of `bytes` bytes.
pub(crate) fn payload(bytes: u64) -> Bytes {
    Bytes::from(vec![0xa5; usize::try_from(bytes).unwrap_or_default()])
}

/// Encodes a number for the systems without a codec, in little-endian order.
pub(crate) fn number(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_le_bytes())
}

/// The processor time that a handler should use, as a gRPC message.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(crate) struct Micros {
    /// Microseconds of processor time.
    #[prost(uint64, tag = "1")]
    pub(crate) micros: u64,
}

/// The processor time that a handler uses for each call, in microseconds.
pub(crate) const COMPUTE_MICROS: u64 = 200;

/// Computes until this thread has used `micros` microseconds of processor time.
///
/// Measures processor time instead of elapsed time. Otherwise, the time in which a thread waits for a core would count
/// as work, and additional threads would seem to increase the throughput even on a busy machine.
pub(crate) fn compute(micros: u64) {
    let end = thread_time() + Duration::from_micros(micros);
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    while thread_time() < end {
        for _ in 0..500 {
            state = black_box(state.rotate_left(13).wrapping_mul(0x2545_f491_4f6c_dd1d));
        }
    }
}

/// Returns the processor time of the calling thread.
fn thread_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::MAX, Duration::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compute_uses_the_requested_processor_time() {
        let before = thread_time();
        compute(2_000);
        let spent = thread_time() - before;
        assert!(spent >= Duration::from_micros(2_000), "{spent:?}");
    }
}
