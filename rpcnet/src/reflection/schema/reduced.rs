//! Removes the parts of a description that lock files and comparisons do not need.

use super::description::{Fields, ServiceDescription, Type, TypeDefinition};

impl ServiceDescription {
    /// Returns the description as a lock file stores it: without documentation, allowed callers, and the reasons of
    /// [`Type::Opaque`]. Sorts the methods by name.
    #[doc(hidden)]
    #[must_use]
    pub fn for_lock_file(&self) -> Self {
        let mut description = self.clone();
        description.documentation.clear();
        description.type_documentation.clear();
        for method in &mut description.methods {
            (method.documentation, method.allowed_callers) = Default::default();
        }
        description.roots_mut().for_each(Type::remove_reasons);
        for definition in description.types.values_mut() {
            if let TypeDefinition::Enum { variants, .. } = definition {
                variants.iter_mut().for_each(|variant| variant.documentation.clear());
            }
            for fields in definition.data_mut() {
                fields.named_mut().iter_mut().for_each(|field| field.documentation.clear());
                fields.parts_mut().into_iter().for_each(Type::remove_reasons);
            }
        }
        description.methods.sort_by(|left, right| left.name.cmp(&right.name));
        description
    }

    /// Returns only the parts that affect compatibility. In addition to [`for_lock_file`](Self::for_lock_file), removes
    /// timeouts, how streams resume, and how serializing differs from deserializing.
    #[doc(hidden)]
    #[must_use]
    pub fn without_documentation(&self) -> Self {
        let mut description = self.for_lock_file();
        for method in &mut description.methods {
            (method.timeout, method.resume, method.cursor) = (None, None, None);
        }
        for definition in description.types.values_mut() {
            if let TypeDefinition::Enum { variants, .. } = definition {
                variants.iter_mut().for_each(|variant| variant.written_as = None);
            }
            for field in definition.data_mut().into_iter().flat_map(Fields::named_mut) {
                (field.written_as, field.omitted) = (None, false);
            }
        }
        description
    }
}

impl Type {
    fn remove_reasons(&mut self) {
        if let Self::Opaque { reason, .. } = self {
            reason.clear();
        }
        self.parts_mut().into_iter().for_each(Self::remove_reasons);
    }
}
