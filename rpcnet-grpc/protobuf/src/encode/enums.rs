//! Finds the variant of a value in each of serde's representations, and writes its field of the oneof.

use std::mem;

use super::{Encoder, UnknownKeys, flattened::Entries, unknown_variant, wrong_type};
use crate::{
    error::Transcoded,
    msgpack::{Reader, Token},
    plan::{Absence, Codec, Field, Name, Node, Oneof, Tagging},
};

/// Skipping a value is faster than converting it.
const SKIPPED_BYTES_PER_STEP: usize = 4;

impl Encoder<'_> {
    pub(super) fn oneof(&mut self, plan: &Oneof, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        match (&plan.tagging, token) {
            (Tagging::External, Token::Str(_)) => self.variant(plan, token, Token::Nil, reader),
            (Tagging::External, Token::Map(1)) => {
                let name = reader.token()?;
                self.variant(plan, name, reader.token()?, reader)
            }
            (Tagging::Internal(tag) | Tagging::Adjacent(tag, _), Token::Map(count @ 1..)) => {
                if reader.skip_literal(&tag.written) {
                    return self.beside_tag(plan, reader.token()?, count - 1, reader);
                }
                self.with_late_tag(plan, tag, count, reader)
            }
            (Tagging::Untagged, _) => self.untagged(plan, token, reader),
            (Tagging::Json, _) => self.variant(plan, Token::Str(json_kind(token).as_bytes()), token, reader),
            _ => Err(wrong_type()),
        }
    }

    fn variant(&mut self, plan: &Oneof, name: Token<'_>, data: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        let name = name.text().ok_or_else(wrong_type)?;
        if let Some(variant) = plan.variant(name) {
            return self.single(&variant.field, data, reader);
        }
        self.leave_unspecified(plan.other.as_ref(), name)?;
        match data {
            Token::Array(count) => (0..count).try_for_each(|_| reader.value().map(drop)),
            Token::Map(count) => (0..count).try_for_each(|_| reader.entry().map(drop)),
            _ => Ok(()),
        }
    }

    /// Writes a variant from the `count` entries beside its tag.
    fn beside_tag(&mut self, plan: &Oneof, name: Token<'_>, count: usize, reader: &mut Reader<'_>) -> Transcoded {
        let data = match (&plan.tagging, count) {
            (Tagging::Adjacent(..), 0) => Token::Nil,
            (Tagging::Adjacent(_, content), 1) if reader.token()?.text() == Some(content.text()) => reader.token()?,
            (Tagging::Adjacent(..), _) => return Err(wrong_type()),
            _ => Token::Map(count),
        };
        self.variant(plan, name, data, reader)
    }

    /// Writes a variant whose tag is not the first entry.
    fn with_late_tag(&mut self, plan: &Oneof, tag: &Name, count: usize, reader: &mut Reader<'_>) -> Transcoded {
        let mut name = Token::Nil;
        let mut others = Entries::default();
        for _ in 0..count {
            match reader.entry()? {
                entry if entry.name == Some(tag.text()) => name = Reader(entry.value).token()?,
                entry => self.keep(entry, &mut others)?,
            }
        }
        self.beside_tag(plan, name, others.count, &mut Reader(&others.encoded))
    }

    /// Prefers a variant that has all entries of the value.
    fn untagged(&mut self, plan: &Oneof, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        let outer = mem::replace(&mut self.unknown, UnknownKeys::Refuse);
        let exact = self.first_accepting(plan, token, reader);
        self.unknown = outer;
        match exact {
            Err(error) if outer == UnknownKeys::Log && !error.is_at_limit() => {
                self.first_accepting(plan, token, reader)
            }
            _ => exact,
        }
    }

    fn first_accepting(&mut self, plan: &Oneof, token: Token<'_>, reader: &mut Reader<'_>) -> Transcoded {
        let start = *reader;
        let written = self.out.len();
        // An empty map is a unit only if it is flattened, so the variants with data come first for it.
        let is_early = |has_data: bool| has_data || token != Token::Map(0);
        let early = plan.variants.iter().filter(|variant| is_early(variant.has_data));
        let late = plan.variants.iter().filter(|variant| !is_early(variant.has_data));
        for variant in early.chain(late) {
            if !self.has_required_keys(&variant.field, token, start)? {
                continue;
            }
            match self.single(&variant.field, token, reader) {
                Err(error) if !error.is_at_limit() => {}
                result => return result,
            }
            self.effort.spend(start.0.len() - reader.0.len() + 1)?;
            self.out.truncate(written);
            *reader = start;
        }
        Err(unknown_variant())
    }

    /// Rules a struct out before its values are converted, which would take exponential time in a recursive enum.
    fn has_required_keys(&mut self, variant: &Field, token: Token<'_>, mut reader: Reader<'_>) -> Transcoded<bool> {
        let (Codec::Message(id), Token::Map(count)) = (&variant.codec, token) else { return Ok(true) };
        let Node::Struct(plan) = &self.plan[*id].body else { return Ok(true) };
        let required = plan.members.iter().filter(|member| member.absence == Absence::Never);
        let mut missing = required.clone().count();
        for index in 0..count {
            if missing == 0 {
                break;
            }
            if index > 0 {
                self.effort.spend(reader.value()?.len() / SKIPPED_BYTES_PER_STEP + 1)?;
            }
            let key = Reader(reader.value()?).token()?.text();
            if key.is_some_and(|key| required.clone().any(|member| member.name.accepts(key))) {
                missing -= 1;
            }
        }
        Ok(missing == 0)
    }
}

/// Returns the field of `google.protobuf.Value` for a value.
fn json_kind(token: Token<'_>) -> &'static str {
    match token {
        Token::Nil | Token::SomeNil => "null_value",
        Token::Bool(_) => "bool_value",
        Token::Str(_) => "string_value",
        Token::Array(_) | Token::Bin(_) => "list_value",
        Token::Map(_) => "struct_value",
        _ => "number_value",
    }
}
