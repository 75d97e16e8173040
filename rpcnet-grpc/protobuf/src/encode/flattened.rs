//! Divides the remaining entries of a struct among its flattened values.

use super::Encoder;
use crate::{
    error::Transcoded,
    limits::Depth,
    msgpack::{Entry, Reader, Token},
    plan::{Codec, Field, Flattened, Name, Node, Oneof, Struct, Tagging},
};

/// Copies of some entries of a map.
#[derive(Default)]
pub(super) struct Entries {
    pub(super) encoded: Vec<u8>,
    pub(super) count: usize,
}

impl Entries {
    fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        let mut reader = Reader(&self.encoded);
        (0..self.count).map_while(move |_| reader.entry().ok())
    }
}

/// The entries that belong to a flattened value.
#[derive(Default)]
struct Claim<'p> {
    keys: Vec<&'p str>,
    /// Whether the value is or contains a map, which takes the entries that no other value claims.
    takes_rest: bool,
}

impl<'p> Claim<'p> {
    fn add(&mut self, names: impl IntoIterator<Item = &'p Name>) {
        self.keys.extend(names.into_iter().flat_map(|name| &name.accepted).map(String::as_str));
    }
}

impl<'p> Encoder<'p> {
    pub(super) fn keep(&mut self, entry: Entry<'_>, entries: &mut Entries) -> Transcoded {
        entries.count += 1;
        self.copy(entry.encoded, &mut entries.encoded)
    }

    pub(super) fn flattened(&mut self, plan: &'p Struct, entries: Entries) -> Transcoded {
        let mut shares = Vec::new();
        for Flattened { node, .. } in &plan.flattened {
            let mut claim = Claim::default();
            self.claim(node, &entries, &mut claim, self.depth)?;
            shares.push((claim, Entries::default()));
        }
        for entry in entries.iter() {
            let owner = entry.name.and_then(|name| shares.iter().position(|(claim, _)| claim.keys.contains(&name)));
            match owner.or_else(|| shares.iter().position(|(claim, _)| claim.takes_rest)) {
                Some(index) => self.keep(entry, &mut shares[index].1)?,
                None => self.leave_out(plan, entry)?,
            }
        }
        drop(entries);
        for (Flattened { node, .. }, (_, share)) in plan.flattened.iter().zip(shares) {
            let is_none = share.count == 0 && matches!(node, Node::Optional(_));
            if !is_none {
                self.node(node, Token::Map(share.count), &mut Reader(&share.encoded))?;
            }
        }
        Ok(())
    }

    fn claim(&mut self, node: &'p Node, entries: &Entries, claim: &mut Claim<'p>, depth: Depth) -> Transcoded {
        match node {
            Node::Single(field) => self.claim_field(field, entries, claim, depth)?,
            Node::Optional(inner) => self.claim(inner, entries, claim, depth)?,
            Node::Struct(plan) => {
                claim.keys.extend(plan.keys());
                plan.flattened.iter().try_for_each(|part| self.claim(&part.node, entries, claim, depth))?;
            }
            Node::Oneof(plan) => self.claim_oneof(plan, entries, claim, depth)?,
            Node::Time(time) => claim.keys.extend(time.keys().into_iter().flatten()),
            Node::Repeated(..) => claim.takes_rest = true,
            Node::Unit | Node::Constant(_) | Node::Entry(_) | Node::Tuple(_) => {}
        }
        Ok(())
    }

    fn claim_field(&mut self, field: &'p Field, entries: &Entries, claim: &mut Claim<'p>, depth: Depth) -> Transcoded {
        self.effort.spend(1)?;
        match &field.codec {
            Codec::Message(id) => self.claim(&self.plan[*id].body, entries, claim, depth.deeper()?)?,
            Codec::Enum(plan) => claim.add(plan.values.iter().map(|(_, name)| name)),
            Codec::JsonText => claim.takes_rest = true,
            _ => {}
        }
        Ok(())
    }

    fn claim_oneof(&mut self, plan: &'p Oneof, entries: &Entries, claim: &mut Claim<'p>, depth: Depth) -> Transcoded {
        match &plan.tagging {
            Tagging::External => claim.add(plan.variants.iter().map(|variant| &variant.name)),
            Tagging::Adjacent(tag, content) => claim.add([tag, content]),
            Tagging::Internal(tag) => {
                claim.add([tag]);
                let entry = entries.iter().find(|entry| entry.name == Some(tag.text()));
                if let Some(variant) = entry.and_then(|entry| plan.variant(Reader(entry.value).token().ok()?.text()?)) {
                    self.claim_field(&variant.field, entries, claim, depth)?;
                }
            }
            Tagging::Untagged | Tagging::Json => {
                plan.variants.iter().try_for_each(|variant| self.claim_field(&variant.field, entries, claim, depth))?;
            }
        }
        Ok(())
    }
}
