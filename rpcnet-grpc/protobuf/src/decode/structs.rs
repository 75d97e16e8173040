//! Writes structs, and enums in each of serde's representations.

use super::{Decoder, Frame};
use crate::{
    error::{Transcoded, invalid},
    msgpack::{Container, NIL, Reader, Token},
    plan::{Absence, Field, Flattened, Member, Name, Node, Oneof, Struct, Tagging, Variant},
};

impl Decoder<'_> {
    pub(super) fn structure(&mut self, plan: &Struct, frame: &Frame<'_>) -> Transcoded {
        let header = Container::Map.start(&mut self.out);
        let mut count = 0;
        for member in &plan.members {
            count += self.member(member, frame)?;
        }
        for Flattened { node, foreign_keys } in &plan.flattened {
            let start = self.out.len();
            self.node(node, frame)?;
            count += self.flatten(start, |name| foreign_keys.iter().any(|key| key == name))?;
        }
        header.finish(&mut self.out, count);
        Ok(())
    }

    /// Writes the entry of a member unless it is left out, and returns the number of written entries.
    #[inline(always)]
    pub(super) fn member(&mut self, member: &Member, frame: &Frame<'_>) -> Transcoded<usize> {
        if member.absence == Absence::IfUnset && !self.is_set(&member.node, frame) {
            return Ok(0);
        }
        member.name.encoded.append_to(&mut self.out);
        match &member.node {
            // Saves a call for the most common node.
            Node::Single(field) => self.single(field, frame)?,
            node => self.node(node, frame)?,
        }
        Ok(1)
    }

    /// Turns the value that was written at `start` into entries of the map around it, and returns their number.
    fn flatten(&mut self, start: usize, is_taken: impl Fn(&str) -> bool) -> Transcoded<usize> {
        let mut reader = Reader(&self.out[start..]);
        let count = match reader.token()? {
            Token::Map(count) => count,
            Token::Nil | Token::SomeNil => 0,
            // A variant without data.
            Token::Str(_) => {
                self.out.push(NIL);
                return Ok(1);
            }
            _ => return Err(invalid("only structs, maps and enums can be flattened, or stand beside a tag")),
        };
        let header = start..self.out.len() - reader.0.len();
        for index in 0..count {
            if Reader(reader.value()?).token()?.text().is_some_and(&is_taken) {
                return Err(invalid("a key of a flattened map is the name of another field"));
            }
            if index + 1 < count {
                reader.value()?;
            }
        }
        self.out.drain(header);
        Ok(count)
    }

    pub(super) fn chosen<'p>(&self, plan: &'p Oneof, frame: &Frame<'_>) -> Option<&'p Variant> {
        plan.variants.iter().find(|variant| self.found(&variant.field, frame).count > 0)
    }

    pub(super) fn oneof(&mut self, plan: &Oneof, frame: &Frame<'_>) -> Transcoded {
        match (self.chosen(plan, frame), &plan.other) {
            (Some(Variant { name, field, has_data: true }), _) => self.variant(&plan.tagging, name, Some(field), frame),
            (Some(Variant { name, field, has_data: false }), _) => {
                // The message is only checked: it may be malformed, or set an excluded field.
                let start = self.out.len();
                self.single(field, frame)?;
                self.out.truncate(start);
                self.variant(&plan.tagging, name, None, frame)
            }
            (None, Some(other)) => self.variant(&plan.tagging, &other.name, None, frame),
            (None, None) if matches!(plan.tagging, Tagging::Json) => self.node(&Node::Unit, frame),
            (None, None) => Err(invalid("set one of the fields that the server's oneof has").within(&plan.name)),
        }
    }

    fn variant(&mut self, tagging: &Tagging, name: &Name, data: Option<&Field>, frame: &Frame<'_>) -> Transcoded {
        match (tagging, data) {
            (Tagging::Untagged | Tagging::Json, None) => self.out.push(NIL),
            (Tagging::Untagged | Tagging::Json, Some(data)) => self.single(data, frame)?,
            (Tagging::External, None) => self.names([name]),
            (Tagging::External, Some(data)) => {
                Container::Map.write(&mut self.out, 1);
                self.names([name]);
                self.single(data, frame)?;
            }
            (Tagging::Internal(tag) | Tagging::Adjacent(tag, _), None) => {
                Container::Map.write(&mut self.out, 1);
                self.names([tag, name]);
            }
            (Tagging::Adjacent(tag, content), Some(data)) => {
                Container::Map.write(&mut self.out, 2);
                self.names([tag, name, content]);
                self.single(data, frame)?;
            }
            (Tagging::Internal(tag), Some(data)) => {
                let header = Container::Map.start(&mut self.out);
                self.names([tag, name]);
                let start = self.out.len();
                self.single(data, frame)?;
                let count = self.flatten(start, |key| tag.accepts(key))?;
                header.finish(&mut self.out, count + 1);
            }
        }
        Ok(())
    }

    fn names<const N: usize>(&mut self, names: [&Name; N]) {
        names.iter().for_each(|name| name.encoded.append_to(&mut self.out));
    }
}
