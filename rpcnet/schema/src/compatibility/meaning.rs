//! Finds changes that keep the encoding of a value, but may give it another meaning.

use super::{Comparison, Doubts};
use crate::{Type, names::short_name};

impl Comparison<'_, '_> {
    /// Compares the names of two types. A type can be renamed, but not replaced by another one that both versions have.
    pub(super) fn meanings(&mut self, writer: &Type, reader: &Type, place: &str) {
        let (Type::Named(written), Type::Named(read)) = (writer, reader) else { return };
        if self.found.doubts == Doubts::Ignored || written == read {
            return;
        }
        let old = self.known(written, read);
        let new = self.known(read, written);
        let old_service = self.known(self.writer, self.reader);
        let new_service = self.known(self.reader, self.writer);
        if !new_service.types.contains_key(old) {
            return;
        }
        if old_service.types.contains_key(new) {
            self.doubts(|| format!("`{place}`: sent as `{written}`, but the receiver takes it for `{read}`"));
        } else if short_name(new) == *old {
            self.doubts(|| format!("`{place}`: in generated code, `{old}` now names another type than `{new}`"));
        }
    }
}
