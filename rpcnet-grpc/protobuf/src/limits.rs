//! Bounds the stack and the time of a conversion.

use crate::{
    error::{Transcoded, too_deep, too_large},
    plan::{Message, Node},
};

/// The number of messages around a value.
#[derive(Clone, Copy)]
pub(crate) struct Depth {
    messages: u16,
    max: u16,
}

impl Depth {
    /// The limit of most Protobuf libraries.
    const DEFAULT_MAX: u16 = 100;

    pub(crate) fn up_to(max: u16) -> Self {
        Self { messages: 0, max }
    }

    #[inline]
    pub(crate) fn deeper(self) -> Transcoded<Self> {
        if self.messages == self.max {
            return Err(too_deep(self.max));
        }
        Ok(Self { messages: self.messages + 1, ..self })
    }

    /// Enters a message. A map entry does not count, because users do not declare it as a message.
    #[inline]
    pub(crate) fn inside(self, message: &Message) -> Transcoded<Self> {
        if matches!(message.body, Node::Entry(_)) { Ok(self) } else { self.deeper() }
    }
}

impl Default for Depth {
    fn default() -> Self {
        Self::up_to(Self::DEFAULT_MAX)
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
