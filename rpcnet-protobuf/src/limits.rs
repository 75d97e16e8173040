//! Bounds the stack and the time of a conversion.

use crate::error::{Transcoded, too_deep, too_large};

/// The number of messages around a value.
#[derive(Clone, Copy, Default)]
pub(crate) struct Depth(usize);

impl Depth {
    /// The limit of most Protobuf libraries.
    const MAX: usize = 100;

    #[inline]
    pub(crate) fn deeper(self) -> Transcoded<Self> {
        if self.0 < Self::MAX { Ok(Self(self.0 + 1)) } else { Err(too_deep(Self::MAX)) }
    }
}

/// The remaining work beyond one pass over the input, in copied bytes and repeated steps. It keeps time and memory
/// linear in the size of the input.
pub(crate) struct Effort(usize);

impl Effort {
    const BASE: usize = 256 * 1024;

    pub(crate) fn new(input: &[u8], per_byte: usize) -> Self {
        Self(input.len().saturating_mul(per_byte).saturating_add(Self::BASE))
    }

    pub(crate) fn plus(self, steps: usize) -> Self {
        Self(self.0.saturating_add(steps))
    }

    pub(crate) fn spend(&mut self, steps: usize) -> Transcoded {
        let exhausted = || too_large("the message needs too many passes: nest or interleave its parts less");
        self.0 = self.0.checked_sub(steps).ok_or_else(exhausted)?;
        Ok(())
    }
}
