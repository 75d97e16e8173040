//! Converts a struct of numbers and texts in one pass, if its records are in order. That saves a third of the time.
//!
//! Any other message, and any invalid one, is left to the two passes.

use prost::encoding::WireType;

use super::{Decoder, Frame};
use crate::{
    limits::Depth,
    msgpack::{self, Container},
    plan::{Codec, Field, Member, Message, Node, Usual},
    short_bytes::Literal,
    wire::{Payload, Records},
};

/// A member of a flat struct.
pub(crate) struct FlatMember {
    /// The entry that is written if the field is unset. It is empty for a member that is left out, and `None` for a
    /// required one.
    unset: Option<Literal>,
}

/// Returns the members of a message, if it is flat and they are in the order of their numbers.
pub(crate) fn flat_members(message: &Message) -> Option<Vec<FlatMember>> {
    let Node::Struct(plan) = &message.body else { return None };
    let fields: Vec<_> = plan.members.iter().map(field_of).collect::<Option<_>>()?;
    let is_flat = plan.flattened.is_empty() && fields.iter().all(|field| is_plain(message, field));
    if !is_flat || !fields.is_sorted_by_key(|field| field.number) {
        return None;
    }
    Some(plan.members.iter().map(|member| FlatMember { unset: unset_entry(message, member) }).collect())
}

#[inline(always)]
fn field_of(member: &Member) -> Option<&Field> {
    let node = if let Node::Optional(inner) = &member.node { inner } else { &member.node };
    if let Node::Single(field) = node { Some(field) } else { None }
}

/// Returns whether a record of the field is converted without regard to the other records.
fn is_plain(message: &Message, field: &Field) -> bool {
    use Codec::{Bool, Bytes, Double, Enum, Float, Integer, String};
    let slot = &message.slots[field.slot];
    let is_scalar = matches!(field.codec, Bool | Integer(_) | Float | Double | String | Bytes | Enum(_));
    is_scalar && slot.oneof.is_none() && slot.refusal.is_none()
}

fn unset_entry(message: &Message, member: &Member) -> Option<Literal> {
    let mut decoder = Decoder::new(&[], &[], usize::MAX);
    let frame = Frame { bytes: &[], base: 0, depth: Depth::default() };
    decoder.index(message, &frame).ok()?;
    decoder.member(member, &frame).ok()?;
    Some(Literal::new(decoder.out))
}

impl Decoder<'_> {
    /// Converts a flat message. Returns `false` and writes nothing if it needs the two passes.
    pub(super) fn flat(&mut self, message: &Message, bytes: &[u8], depth: Depth) -> bool {
        let start = self.out.len();
        let is_written = self.flat_entries(message, bytes, depth).is_some();
        if !is_written {
            self.out.truncate(start);
        }
        is_written
    }

    #[inline(never)]
    fn flat_entries(&mut self, message: &Message, bytes: &[u8], depth: Depth) -> Option<()> {
        let (Node::Struct(plan), Some(flat)) = (&message.body, &message.flat) else { return None };
        let mut records = Records(bytes);
        let header = Container::Map.start(&mut self.out);
        let mut count = 0;
        for (member, FlatMember { unset }) in plan.members.iter().zip(flat) {
            let field = field_of(member)?;
            if !records.skip_key(field.number, field.wire_type) {
                let entry = unset.as_ref()?;
                entry.append_to(&mut self.out);
                count += usize::from(!entry.is_empty());
                continue;
            }
            member.name.encoded.append_to(&mut self.out);
            self.flat_value(field, &mut records, depth)?;
            count += 1;
        }
        header.finish(&mut self.out, count);
        (records.0.is_empty() && self.out.len() <= self.bytes_max).then_some(())
    }

    #[inline(always)]
    fn flat_value(&mut self, field: &Field, records: &mut Records<'_>, depth: Depth) -> Option<()> {
        let out = &mut self.out;
        match field.usual {
            Usual::Unsigned { max } => match records.next_varint()? {
                number if number <= max => msgpack::write_u64(out, number),
                number => self.unusual(&field.codec, number, &[], depth)?,
            },
            Usual::Bool => msgpack::write_bool(out, records.next_varint()? != 0),
            Usual::Float => msgpack::write_f32(out, f32::from_le_bytes(records.next_array()?)),
            Usual::Double => msgpack::write_f64(out, f64::from_le_bytes(records.next_array()?)),
            Usual::Text => match records.payload(WireType::LengthDelimited).ok()?.bytes {
                text if text.len() <= SHORT_TEXT_BYTES && text.is_ascii() => msgpack::write_str(out, text),
                text => self.unusual(&field.codec, text.len() as u64, text, depth)?,
            },
            Usual::None => {
                let Payload { number, bytes } = records.payload(field.wire_type).ok()?;
                self.unusual(&field.codec, number, bytes, depth)?;
            }
        }
        Some(())
    }

    #[inline(never)]
    fn unusual(&mut self, codec: &Codec, number: u64, bytes: &[u8], depth: Depth) -> Option<()> {
        // The zero of an enum may stand for `None`.
        if number == 0 && matches!(codec, Codec::Enum(_)) {
            return None;
        }
        self.value(codec, Payload { number, bytes }, depth).ok()
    }
}

/// The size up to which a text is written before the room for it is checked.
const SHORT_TEXT_BYTES: usize = 255;
