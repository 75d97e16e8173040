//! The first pass over a message, which finds the records of each field.

use prost::encoding::WireType;

use super::Decoder;
use crate::{
    error::{Transcoded, invalid},
    limits::Depth,
    plan::{Field, FieldSlot, Label, Message},
    wire::{Payload, Record, Records},
};

/// A message that is being decoded.
pub(super) struct Frame<'a> {
    pub(super) bytes: &'a [u8],
    /// The position of its first field in [`Decoder::found`].
    pub(super) base: usize,
    pub(super) depth: Depth,
}

/// The records of one field. Each oneof also has one after all fields, whose `number` is its chosen slot.
#[derive(Clone, Copy, Default)]
pub(super) struct Found {
    pub(super) count: usize,
    /// The number or the length in the last record.
    pub(super) number: u64,
    /// The start of the first record.
    start: usize,
    /// The end of the last record.
    end: usize,
}

impl Found {
    #[inline]
    pub(super) fn last<'a>(&self, field: &Field, frame: &Frame<'a>) -> Payload<'a> {
        match field.wire_type {
            WireType::LengthDelimited => Payload::of(&frame.bytes[self.end - self.number as usize..self.end]),
            _ => Payload { number: self.number, bytes: &[] },
        }
    }
}

impl Decoder<'_> {
    pub(super) fn index(&mut self, message: &Message, frame: &Frame<'_>) -> Transcoded {
        self.found.resize(frame.base + message.slots.len() + message.oneofs, Found::default());
        let (fields, oneofs) = self.found[frame.base..].split_at_mut(message.slots.len());
        let mut records = Records(frame.bytes);
        let mut end = 0;
        while let Some(record) = records.read()? {
            let start = end;
            end = frame.bytes.len() - records.0.len();
            let Some((index, slot)) = message.slot(record.field) else {
                if message.denies_unknown {
                    return Err(invalid(format!("the field number {} is unknown", record.field)));
                }
                continue;
            };
            check(slot, &record).map_err(|reason| invalid(reason).within(&slot.name))?;
            if let Some(oneof) = slot.oneof {
                let chosen = &mut oneofs[oneof];
                if chosen.count > 0 && chosen.number != index as u64 {
                    fields[chosen.number as usize] = Found::default();
                }
                *chosen = Found { count: 1, number: index as u64, start, end };
            }
            let found = &mut fields[index];
            let start = if found.count == 0 { start } else { found.start };
            *found = Found { count: found.count + 1, number: record.payload.number, start, end };
        }
        Ok(())
    }

    #[inline]
    pub(super) fn found(&self, field: &Field, frame: &Frame<'_>) -> Found {
        self.found[frame.base + field.slot]
    }

    #[inline]
    pub(super) fn for_each_record(
        &mut self,
        field: &Field,
        frame: &Frame<'_>,
        mut visit: impl FnMut(&mut Self, Record<'_>) -> Transcoded,
    ) -> Transcoded {
        let found = self.found(field, frame);
        let mut records = Records(&frame.bytes[found.start..found.end]);
        while let Some(record) = records.read()? {
            match record.wire_type {
                _ if record.field == field.number => visit(self, record)?,
                // A group has no length, so that skipping it reads all of it.
                WireType::StartGroup => self.effort.spend(record.payload.bytes.len() + 1)?,
                _ => self.effort.spend(1)?,
            }
        }
        Ok(())
    }
}

#[inline]
fn check(slot: &FieldSlot, record: &Record<'_>) -> Result<(), &'static str> {
    if let Some(reason) = slot.refusal {
        let is_unset = slot.label == Label::Implicit && record.payload.number == 0;
        return if is_unset { Ok(()) } else { Err(reason) };
    }
    match (slot.label, record.wire_type) {
        _ if record.wire_type == slot.wire_type => Ok(()),
        (Label::Repeated | Label::Packed, WireType::LengthDelimited) => Ok(()),
        _ => Err("it has the wrong wire type: use the server's .proto file"),
    }
}
