//! Writes the fields of a struct.

use super::{Encoder, UnknownKeys, flattened::Entries, usual, wrong_type};
use crate::{
    error::{Transcoded, invalid},
    msgpack::{Entry, NIL, Reader},
    plan::{Absence, Name, Struct},
};

impl<'p> Encoder<'p> {
    #[inline(never)]
    pub(super) fn structure(&mut self, plan: &'p Struct, count: usize, reader: &mut Reader<'_>) -> Transcoded {
        // Rust and Python write the fields in the order of their declarations.
        let mut in_order = 0;
        // A copy stays in registers.
        let mut rest = *reader;
        for member in plan.members.iter().take(count) {
            if !rest.skip_literal(&member.name.written) {
                break;
            }
            if !usual::write_member(&mut self.out, member, &mut rest) {
                *reader = rest;
                self.next_node(&member.node, reader)?;
                rest = *reader;
            }
            in_order += 1;
        }
        *reader = rest;
        if in_order == count && in_order == plan.members.len() && plan.flattened.is_empty() {
            return Ok(());
        }
        let base = self.seen.len();
        self.seen.extend((0..plan.members.len()).map(|index| index < in_order));
        let written = self.unordered(plan, base, count - in_order, reader);
        self.seen.truncate(base);
        written
    }

    /// Writes the remaining entries. `base` is the position of the first member in [`Encoder::seen`].
    #[inline(never)]
    fn unordered(&mut self, plan: &'p Struct, base: usize, count: usize, reader: &mut Reader<'_>) -> Transcoded {
        let mut others = Entries::default();
        for _ in 0..count {
            let mut after_key = *reader;
            let names = plan.members.iter().map(|member| &member.name);
            let index = after_key.token()?.text().and_then(|name| Name::position(names, name));
            if let Some(index) = index.filter(|index| !self.seen[base + index]) {
                self.seen[base + index] = true;
                *reader = after_key;
                self.next_node(&plan.members[index].node, reader)?;
                continue;
            }
            match reader.entry()? {
                entry if plan.ignored.iter().any(|key| entry.name == Some(key)) => {}
                entry if plan.flattened.is_empty() => self.leave_out(plan, entry)?,
                entry => self.keep(entry, &mut others)?,
            }
        }
        let mut members = plan.members.iter().zip(&self.seen[base..]);
        if let Some((member, _)) = members.find(|(member, is_seen)| member.absence == Absence::Never && !**is_seen) {
            return Err(invalid("the value lacks it").within(member.name.text()));
        }
        self.flattened(plan, others)
    }

    /// Handles an entry that no field stands for.
    pub(super) fn leave_out(&self, plan: &Struct, entry: Entry<'_>) -> Transcoded {
        let name = entry.name.filter(|_| self.unknown == UnknownKeys::Log).ok_or_else(wrong_type)?;
        if entry.value != [NIL] {
            plan.outdated.report(name);
        }
        Ok(())
    }
}
