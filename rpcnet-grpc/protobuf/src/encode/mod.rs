//! Converts MessagePack to Protobuf, in one pass.
//!
//! Each function gets the first token of its value, and reads the rest. So a caller can look at the token, or replace
//! it: the data beside a tag is a map with one entry less.

mod enums;
mod flattened;
mod structs;
mod usual;
mod values;

use std::mem;

use prost::encoding::WireType;

use crate::{
    error::{TranscodeError, Transcoded, invalid},
    limits::{Depth, Effort},
    msgpack::{Container, Reader, Token},
    plan::{Codec, Field, Label, Message, MessageId, Node},
    wire::{self, PendingLength},
};

/// Permits dozens of untagged variants for the smallest values.
const EFFORT_PER_BYTE: usize = 64;
/// Each level of `flatten` copies its entries twice. The allowance lets small values have any depth.
const COPIES_PER_BYTE: usize = 16;
const COPY_ALLOWANCE: usize = 32 * 1024 * 1024;

pub(crate) fn encode(plan: &[Message], root: MessageId, value: &[u8], depth: Depth) -> Transcoded<Vec<u8>> {
    let mut out = Vec::new();
    append(plan, root, value, depth, &mut out)?;
    Ok(out)
}

/// Appends the message for `value`. After an error, `out` may end with a part of it.
pub(crate) fn append(plan: &[Message], root: MessageId, value: &[u8], depth: Depth, out: &mut Vec<u8>) -> Transcoded {
    /// Room for the key and the length of a value that is not a struct.
    const WRAPPER_BYTES: usize = 16;
    out.reserve(value.len() + WRAPPER_BYTES);
    let mut encoder = Encoder {
        plan,
        out: mem::take(out),
        seen: Vec::new(),
        depth,
        effort: Effort::new(value, EFFORT_PER_BYTE),
        copies: Effort::new(value, COPIES_PER_BYTE).plus(COPY_ALLOWANCE),
        unknown: UnknownKeys::Log,
        is_in_list: false,
    };
    let mut reader = Reader(value);
    let written = encoder.next_message(root, &mut reader);
    *out = encoder.out;
    written?;
    if !reader.0.is_empty() {
        return Err(invalid("the value is followed by more bytes"));
    }
    Ok(())
}

struct Encoder<'p> {
    plan: &'p [Message],
    out: Vec<u8>,
    /// A stack that says which members have occurred, for the structs whose entries are not in order.
    seen: Vec<bool>,
    depth: Depth,
    effort: Effort,
    copies: Effort,
    unknown: UnknownKeys,
    is_in_list: bool,
}

/// The treatment of entries that the plan lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UnknownKeys {
    /// A newer worker may have added them, which must not fail calls during an upgrade.
    Log,
    /// Another untagged variant may have them.
    Refuse,
}

impl<'p> Encoder<'p> {
    fn message(&mut self, id: MessageId, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        let outer = self.depth;
        self.depth = outer.inside(&self.plan[id])?;
        let written = self.node(&self.plan[id].body, token, reader);
        self.depth = outer;
        written
    }

    /// Reads the next value, and writes it as a message.
    #[inline]
    fn next_message(&mut self, id: MessageId, reader: &mut Reader<'_>) -> Transcoded {
        let outer = self.depth;
        self.depth = outer.inside(&self.plan[id])?;
        let written = self.next_node(&self.plan[id].body, reader);
        self.depth = outer;
        written
    }

    /// Reads the next value, and writes it as a node.
    #[inline]
    fn next_node(&mut self, node: &'p Node, reader: &mut Reader<'_>) -> Transcoded {
        if let Node::Struct(plan) = node
            && let Some(count) = reader.next_if_small_map()
        {
            return self.structure(plan, count, reader);
        }
        self.node(node, reader.token()?, reader)
    }

    fn node(&mut self, node: &'p Node, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        match (node, token) {
            (Node::Single(field), _) => self.single(field, token, reader),
            (Node::Optional(_), Token::Nil) | (Node::Unit, Token::Nil | Token::Map(0)) => Ok(()),
            (Node::Optional(inner), Token::SomeNil) => self.some_nil(inner, reader),
            (Node::Optional(inner), _) => self.node(inner, token, reader),
            (Node::Struct(plan), Token::Map(count)) => self.structure(plan, count, reader),
            (Node::Repeated(field, container, length), _) => self.repeated(field, *container, *length, token, reader),
            (Node::Entry(fields), _) => {
                let [key, value] = &**fields;
                self.single(key, token, reader)?;
                self.single(value, reader.token()?, reader)
            }
            (Node::Tuple(parts), Token::Array(count)) if count == parts.len() => {
                parts.iter().try_for_each(|part| self.node(part, reader.token()?, reader))
            }
            (Node::Oneof(plan), _) => self.oneof(plan, token, reader),
            (Node::Time(time), _) => time.encode(token, reader, &mut self.out),
            (Node::Constant(text), _) if token.text() == Some(text.text()) => Ok(()),
            _ => Err(wrong_type()),
        }
    }

    /// A double option is described as a single `Option`. If `inner` has no nil, this is its explicit `None`.
    fn some_nil(&mut self, inner: &'p Node, reader: &mut Reader<'_>) -> Transcoded {
        let start = self.out.len();
        match self.node(inner, Token::Nil, reader) {
            Err(error) if !error.is_at_limit() => self.out.truncate(start),
            written => written?,
        }
        Ok(())
    }

    #[inline]
    fn single(&mut self, field: &Field, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        let record = self.out.len();
        wire::write_key(&mut self.out, field.number, field.wire_type);
        let payload = self.out.len();
        self.value(field, token, reader).map_err(|error| error.within(&field.name))?;
        if field.label == Label::Implicit && self.out[payload..].iter().all(|byte| *byte == 0) {
            self.out.truncate(record);
        }
        Ok(())
    }

    fn repeated(
        &mut self,
        field: &Field,
        container: Container,
        length: Option<usize>,
        token: Token<'_>,
        reader: &mut Reader<'_>,
    ) -> Transcoded {
        let count = match (container, token) {
            (Container::Array, Token::Array(count)) | (Container::Map, Token::Map(count)) => Some(count),
            // rpcnet writes every sequence of `u8` as binary data, also a set.
            (Container::Array, Token::Bin(bytes)) => Some(bytes.len()),
            _ => None,
        };
        let count = count.filter(|count| length.is_none_or(|length| length == *count));
        let count = count.ok_or_else(|| wrong_type().within(&field.name))?;
        if field.label != Label::Packed {
            let outer = mem::replace(&mut self.is_in_list, true);
            let written = (0..count).try_for_each(|index| {
                wire::write_key(&mut self.out, field.number, field.wire_type);
                self.element(field, token, index, reader)
            });
            self.is_in_list = outer;
            return written;
        }
        if count == 0 {
            return Ok(());
        }
        wire::write_key(&mut self.out, field.number, WireType::LengthDelimited);
        // Each number has at least one byte.
        let length = PendingLength::expecting(&mut self.out, count);
        let written = match token {
            Token::Bin(_) => 0,
            _ => usual::write_packed(&mut self.out, field, count, reader),
        };
        (written..count).try_for_each(|index| self.element(field, token, index, reader))?;
        length.finish(&mut self.out);
        Ok(())
    }

    /// Writes an element of the `list`, without its key.
    #[inline]
    fn element(&mut self, field: &Field, list: Token<'_>, index: usize, reader: &mut Reader<'_>) -> Transcoded {
        let written = match (list, &field.codec) {
            (Token::Bin(bytes), _) => self.value(field, Token::Unsigned(bytes[index].into()), reader),
            (_, Codec::Message(id)) => {
                let length = PendingLength::start(&mut self.out);
                self.next_message(*id, reader).map(|()| length.finish(&mut self.out))
            }
            _ => self.value(field, reader.token()?, reader),
        };
        written.map_err(|error| error.within(&field.name))
    }

    /// Starts the length of the next value. Outside of lists, a large value is usually most of the remaining input.
    #[inline]
    fn start_length(&mut self, reader: &Reader<'_>) -> PendingLength {
        PendingLength::expecting(&mut self.out, if self.is_in_list { 0 } else { reader.0.len() })
    }

    fn copy(&mut self, bytes: &[u8], to: &mut Vec<u8>) -> Transcoded {
        self.copies.spend(bytes.len())?;
        to.extend_from_slice(bytes);
        Ok(())
    }
}

#[cold]
fn wrong_type() -> TranscodeError {
    invalid("the value does not have the type that its service describes")
}

#[cold]
fn unknown_variant() -> TranscodeError {
    invalid("the .proto file lacks this variant of the enum: update the file")
}
