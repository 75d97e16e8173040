//! Writes the [usual](Usual) values of fields, without making tokens of them.
//!
//! Any other value, and any invalid one, is left to `values`.

use std::hint::select_unpredictable;

use prost::encoding::WireType;

use crate::{
    msgpack::{self, NIL, Reader},
    plan::{Codec, Field, Label, Member, Node, Usual},
    wire,
};

/// Writes the value of a member if it is usual, or `None`. Otherwise returns `false`, and changes nothing.
#[inline(always)]
pub(super) fn write_member(out: &mut Vec<u8>, member: &Member, reader: &mut Reader<'_>) -> bool {
    let field = match &member.node {
        Node::Single(field) => field,
        Node::Optional(_) if reader.skip_prefix(&[NIL]) => return true,
        Node::Optional(inner) if let Node::Single(field) = &**inner => field,
        _ => return false,
    };
    write_value::<true>(out, field, reader).is_some()
}

/// Writes up to `count` numbers of a packed list while they are usual, and returns their number.
#[inline(never)]
pub(super) fn write_packed(out: &mut Vec<u8>, field: &Field, count: usize, reader: &mut Reader<'_>) -> usize {
    let mut rest = *reader;
    let written = (0..count).take_while(|_| write_value::<false>(out, field, &mut rest).is_some()).count();
    *reader = rest;
    written
}

#[inline(always)]
fn write_value<const HAS_KEY: bool>(out: &mut Vec<u8>, field: &Field, reader: &mut Reader<'_>) -> Option<()> {
    let mut rest = *reader;
    match field.usual {
        Usual::Unsigned { max } => {
            let number = rest.next_if_unsigned().filter(|number| *number <= max)?;
            write_number::<HAS_KEY>(out, field, WireType::Varint, number);
        }
        Usual::Bool => write_number::<HAS_KEY>(out, field, WireType::Varint, rest.next_if_bool()?.into()),
        Usual::Float => {
            let bits = rest.next_if_f32()?.to_bits();
            write_number::<HAS_KEY>(out, field, WireType::ThirtyTwoBit, bits.into());
        }
        Usual::Double => write_number::<HAS_KEY>(out, field, WireType::SixtyFourBit, rest.next_if_f64()?.to_bits()),
        Usual::Text => {
            let text = rest.next_if_short_str().filter(|text| msgpack::is_text(text))?;
            write_number::<HAS_KEY>(out, field, WireType::LengthDelimited, text.len() as u64);
            out.extend_from_slice(text);
        }
        Usual::None => {
            let Codec::Enum(plan) = &field.codec else { return None };
            let (number, _) = plan.values.iter().find(|(_, name)| rest.skip_literal(&name.written))?;
            write_number::<HAS_KEY>(out, field, WireType::Varint, i64::from(*number) as u64);
        }
    }
    *reader = rest;
    Some(())
}

/// Writes a number or a length. The wire type is that of the field, as a constant.
#[inline(always)]
fn write_number<const HAS_KEY: bool>(out: &mut Vec<u8>, field: &Field, wire_type: WireType, number: u64) {
    let start = out.len();
    if HAS_KEY {
        wire::write_key(out, field.number, wire_type);
    }
    wire::write_number(out, wire_type, number);
    // Writing the zero and removing it is faster than a branch that the data decides.
    let is_omitted = HAS_KEY & (number == 0) & (field.label == Label::Implicit);
    out.truncate(select_unpredictable(is_omitted, start, out.len()));
}
