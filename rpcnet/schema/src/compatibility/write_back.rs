//! Finds the new fields that an old client resets when it receives a value and sends it back.
//!
//! Such a field is in a response that the client decodes without it, and in a request that the client sends without
//! it. Each of these calls is compatible, so peers do not look for such fields.

use std::{collections::BTreeSet, mem, ptr};

use super::{Comparison, Doubts, Effect, Findings};
use crate::{Field, warnings::Flaw};

/// The fields that only the new version has. Each is identified by its address in the new description.
#[derive(Default)]
pub(super) struct NewFields {
    /// The fields that old clients drop from responses, each with its method and its place.
    dropped: Vec<(usize, String, String)>,
    /// The fields that have a default in the requests of old clients.
    unsent: BTreeSet<usize>,
}

impl Comparison<'_, '_> {
    /// Notes a field of the writer that the reader drops.
    pub(super) fn note_dropped(&mut self, field: &Field, place: &str) {
        // No client could send back a field that it never receives.
        let is_received = !field.never_written && !Flaw::MissingInSchema.marks(&field.ty);
        if self.is_response && is_received && self.found.doubts != Doubts::Ignored {
            let place = format!("{place}.{}", field.name);
            self.found.new_fields.dropped.push((ptr::from_ref(field).addr(), self.method.to_owned(), place));
        }
    }

    /// Notes an optional field of the reader that the writer lacks.
    pub(super) fn note_unsent(&mut self, field: &Field) {
        if !self.is_response && self.found.doubts != Doubts::Ignored {
            self.found.new_fields.unsent.insert(ptr::from_ref(field).addr());
        }
    }
}

impl Findings {
    pub(super) fn add_write_backs(&mut self) {
        let NewFields { dropped, mut unsent } = mem::take(&mut self.new_fields);
        for (_, method, place) in dropped.into_iter().filter(|(field, ..)| unsent.remove(field)) {
            let problem = format!("`{place}` is new, so existing clients reset it when they send the value back");
            self.add(&method, Effect::SomeCalls, problem, None);
        }
    }
}
