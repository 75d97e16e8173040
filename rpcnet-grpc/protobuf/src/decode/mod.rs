//! Converts Protobuf to MessagePack.
//!
//! A first pass over each message notes where its fields are. The second writes them in the order of the Rust type,
//! with zeros for the missing ones. So the order of the records does not matter, and no tree of values is built.

mod flat;
mod index;
mod structs;
mod values;

use prost::encoding::WireType;

pub(crate) use self::flat::{FlatMember, flat_members};
use self::index::{Found, Frame};
use crate::{
    error::{Transcoded, invalid, too_large},
    limits::{Depth, Effort},
    msgpack::{Container, NIL, SOME_NIL},
    plan::{Codec, Field, Label, Message, MessageId, Node},
    wire::{Payload, Records},
};

/// Permits several levels of merged messages, and at least 16 interleaved lists.
const EFFORT_PER_BYTE: usize = 8;

/// The initial room for the names of fields, beyond the size of the message.
const NAME_BYTES_MIN: usize = 256;
const NAME_BYTES_MAX: usize = 64 * 1024;
const USUAL_SLOTS: usize = 24;

pub(crate) fn decode(
    plan: &[Message],
    root: MessageId,
    message: &[u8],
    bytes_max: usize,
    depth: Depth,
) -> Transcoded<Vec<u8>> {
    let mut decoder = Decoder::new(plan, message, bytes_max);
    decoder.message(root, message, depth)?;
    Ok(decoder.out)
}

struct Decoder<'a> {
    plan: &'a [Message],
    out: Vec<u8>,
    /// A stack with the fields of the current message and of those around it.
    found: Vec<Found>,
    effort: Effort,
    bytes_max: usize,
}

impl<'a> Decoder<'a> {
    fn new(plan: &'a [Message], message: &[u8], bytes_max: usize) -> Self {
        // The lengths of MessagePack have 32 bits.
        let bytes_max = bytes_max.min(u32::MAX as usize);
        let expected = message.len() + message.len().saturating_mul(2).clamp(NAME_BYTES_MIN, NAME_BYTES_MAX);
        Self {
            plan,
            out: Vec::with_capacity(expected.min(bytes_max)),
            found: Vec::with_capacity(USUAL_SLOTS),
            effort: Effort::new(message, EFFORT_PER_BYTE),
            bytes_max,
        }
    }

    fn message(&mut self, id: MessageId, bytes: &[u8], depth: Depth) -> Transcoded {
        let message = &self.plan[id];
        let depth = depth.inside(message)?;
        if !self.flat(message, bytes, depth) {
            let frame = Frame { bytes, base: self.found.len(), depth };
            self.index(message, &frame)?;
            self.node(&message.body, &frame)?;
            self.found.truncate(frame.base);
        }
        self.check_room(0)
    }

    #[inline]
    fn check_room(&self, bytes: usize) -> Transcoded {
        if self.out.len() + bytes <= self.bytes_max {
            return Ok(());
        }
        Err(too_large(format!("with its field names and zeros, the message exceeds {} bytes", self.bytes_max)))
    }

    fn node(&mut self, node: &Node, frame: &Frame<'_>) -> Transcoded {
        match node {
            Node::Single(field) => self.single(field, frame)?,
            Node::Optional(inner) if self.is_set(inner, frame) => self.some(inner, frame)?,
            Node::Unit | Node::Optional(_) => self.out.push(NIL),
            Node::Constant(text) => text.encoded.append_to(&mut self.out),
            Node::Repeated(field, container, length) => {
                self.repeated(field, *container, *length, frame).map_err(|error| error.within(&field.name))?;
            }
            Node::Entry(fields) => fields.iter().try_for_each(|field| self.single(field, frame))?,
            Node::Tuple(parts) => {
                Container::Array.write(&mut self.out, parts.len());
                parts.iter().try_for_each(|part| self.node(part, frame))?;
            }
            Node::Struct(plan) => self.structure(plan, frame)?,
            Node::Oneof(plan) => self.oneof(plan, frame)?,
            Node::Time(time) => time.decode(frame.bytes, &mut self.out)?,
        }
        Ok(())
    }

    /// Returns whether the client has given a value. An enum's `UNSPECIFIED` is none, unless a variant stands for it.
    fn is_set(&self, node: &Node, frame: &Frame<'_>) -> bool {
        match node {
            Node::Single(field) => {
                let found = self.found(field, frame);
                match &field.codec {
                    Codec::Enum(plan) if found.number == 0 && plan.name(0).is_none() => false,
                    _ => found.count > 0 || field.label != Label::Explicit,
                }
            }
            Node::Optional(inner) => self.is_set(inner, frame),
            Node::Oneof(plan) => self.chosen(plan, frame).is_some(),
            _ => true,
        }
    }

    fn some(&mut self, inner: &Node, frame: &Frame<'_>) -> Transcoded {
        let start = self.out.len();
        self.node(inner, frame)?;
        if self.out[start..] == SOME_NIL {
            return Err(invalid("`Some(Some(None))` cannot be represented"));
        }
        if self.out[start..] == [NIL] {
            self.out.truncate(start);
            self.out.extend_from_slice(&SOME_NIL);
        }
        Ok(())
    }

    #[inline(always)]
    fn single(&mut self, field: &Field, frame: &Frame<'_>) -> Transcoded {
        let found = self.found(field, frame);
        let written = match (found.count, &field.codec) {
            (0, _) => self.unset(field, frame),
            (2.., Codec::Message(id)) => self.merged(field, *id, frame),
            (_, codec) => self.value(codec, found.last(field, frame), frame.depth),
        };
        written.map_err(|error| error.within(&field.name))
    }

    fn unset(&mut self, field: &Field, frame: &Frame<'_>) -> Transcoded {
        if field.label == Label::Required {
            return Err(invalid("it must be set"));
        }
        let default = Records(&field.default).read()?.map_or_else(Payload::default, |record| record.payload);
        self.value(&field.codec, default, frame.depth)
    }

    /// Decodes a message that occurs several times, which is equivalent to the concatenation of its parts.
    #[cold]
    fn merged(&mut self, field: &Field, id: MessageId, frame: &Frame<'_>) -> Transcoded {
        let mut whole = Vec::new();
        self.for_each_record(field, frame, |decoder, record| {
            decoder.effort.spend(record.payload.bytes.len())?;
            // No record may continue in the next part.
            let mut records = Records(record.payload.bytes);
            while records.read()?.is_some() {}
            whole.extend_from_slice(record.payload.bytes);
            Ok(())
        })?;
        self.message(id, &whole, frame.depth)
    }

    fn repeated(
        &mut self,
        field: &Field,
        container: Container,
        length: Option<usize>,
        frame: &Frame<'_>,
    ) -> Transcoded {
        // With a record for each element, the count is known, and the elements need not move to make room for it.
        let header = if field.wire_type == WireType::LengthDelimited {
            let count = self.found(field, frame).count;
            container.write(&mut self.out, count);
            None
        } else {
            Some(container.start(&mut self.out))
        };
        let mut count = 0;
        let mut element = |decoder: &mut Self, payload: Payload<'_>| {
            count += 1;
            decoder.value(&field.codec, payload, frame.depth)?;
            decoder.check_room(0)
        };
        self.for_each_record(field, frame, |decoder, record| {
            if record.wire_type == field.wire_type {
                return element(decoder, record.payload);
            }
            let mut packed = Records(record.payload.bytes);
            while !packed.0.is_empty() {
                element(decoder, packed.payload(field.wire_type)?)?;
            }
            Ok(())
        })?;
        if let Some(length) = length.filter(|length| *length != count) {
            return Err(invalid(format!("expected {length} elements")));
        }
        if let Some(header) = header {
            header.finish(&mut self.out, count);
        }
        Ok(())
    }
}
