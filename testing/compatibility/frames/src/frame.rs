//! The parts of docs/WIRE.md that a replay needs.

use std::{fmt, ops::Range};

use bytes::BytesMut;

pub(crate) const LANE: u8 = 0x02;

const HELLO: u8 = 0x81;
const REQUEST: u8 = 0x90;
const RESPONSE: u8 = 0x91;
const FIRST_CRITICAL_TYPE: u8 = 0x80;
const FIRST_FAILURE_STATUS: u8 = 0x10;

// Positions within a frame, including its header.
const HEADER_BYTES: usize = 4;
const CALL_ID: Range<usize> = 4..8;
const TIME_LEFT: Range<usize> = 8..12;
const STATUS: usize = 8;
const MAGIC_AND_LOWEST_VERSION: Range<usize> = 4..10;
const FEATURES: Range<usize> = 24..28;

/// A stream's kind, and its position among the streams of that kind. All lanes count as one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamName {
    pub(crate) kind: u8,
    pub(crate) number: usize,
}

pub(crate) struct Event {
    pub(crate) stream: StreamName,
    pub(crate) frame: Frame,
}

impl Event {
    /// Returns whether the server reads no further requests on the stream.
    pub(crate) fn ends_requests(&self) -> bool {
        self.stream.kind != LANE && self.frame.0[0] == RESPONSE
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.frame.0.iter().try_for_each(|byte| write!(f, "{byte:02x} "))?;
        write!(f, "on stream {} of kind {}", self.stream.number, self.stream.kind)
    }
}

/// A whole frame, with its header.
#[derive(Clone)]
pub(crate) struct Frame(pub(crate) Vec<u8>);

impl Frame {
    /// Takes the first frame from `bytes`, if it is complete.
    pub(crate) fn take(bytes: &mut BytesMut) -> Option<Self> {
        let [_, low, middle, high] = *bytes.first_chunk()?;
        let length = HEADER_BYTES + u32::from_le_bytes([low, middle, high, 0]) as usize;
        (bytes.len() >= length).then(|| Self(bytes.split_to(length).into()))
    }

    /// Returns whether a peer must understand the frame. The others, such as pings and credit, depend on timing.
    pub(crate) fn is_critical(&self) -> bool {
        self.0[0] >= FIRST_CRITICAL_TYPE
    }

    /// Returns the call id of a request or response.
    pub(crate) fn call_id(&mut self) -> Option<&mut [u8]> {
        if matches!(self.0[0], REQUEST | RESPONSE) { self.0.get_mut(CALL_ID) } else { None }
    }

    /// Returns whether a peer that has accepted `recorded` understands this frame in the same way.
    pub(crate) fn can_replace(&self, recorded: &Self) -> bool {
        let is_equal = |range: Range<usize>| self.0.get(range.clone()) == recorded.0.get(range);
        match (self.0[0], recorded.0[0]) {
            (HELLO, HELLO) => {
                is_equal(MAGIC_AND_LOWEST_VERSION) && recorded.number(FEATURES) & !self.number(FEATURES) == 0
            }
            (REQUEST, REQUEST) => {
                let (now, then) = (self.number(TIME_LEFT), recorded.number(TIME_LEFT));
                now.abs_diff(then) <= then / 2 && self.0.get(TIME_LEFT.end..) == recorded.0.get(TIME_LEFT.end..)
            }
            // The description of a failure may change.
            (RESPONSE, RESPONSE) if recorded.0.get(STATUS) >= Some(&FIRST_FAILURE_STATUS) => {
                is_equal(STATUS..STATUS + 1)
            }
            _ => self.0 == recorded.0,
        }
    }

    fn number(&self, range: Range<usize>) -> u32 {
        self.0.get(range).and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_le_bytes)
    }
}
