//! Removes the parts of a description that lock files and comparisons do not need.

use std::mem;

use crate::{Fields, ServiceDescription, Type, TypeDefinition, TypeDetails, texts};

impl ServiceDescription {
    /// Returns the description as a lock file stores it: without documentation and the reasons of
    /// [`Type::Opaque`]. Sorts the methods by name.
    #[doc(hidden)]
    #[must_use]
    pub fn for_lock_file(&self) -> Self {
        let mut description = self.for_documented_lock_file();
        description.documentation.clear();
        description.type_documentation.clear();
        for method in &mut description.methods {
            method.documentation.clear();
        }
        for definition in description.types.values_mut() {
            if let TypeDefinition::Enum { variants, .. } = definition {
                variants.iter_mut().for_each(|variant| variant.documentation.clear());
            }
            for field in definition.data_mut().into_iter().flat_map(Fields::named_mut) {
                field.documentation.clear();
            }
        }
        description
    }

    /// Returns the description of [`for_lock_file`](Self::for_lock_file) with its documentation.
    #[doc(hidden)]
    #[must_use]
    pub fn for_documented_lock_file(&self) -> Self {
        let mut description = self.clone();
        description.type_details.retain(|_, details| {
            details.written_only.clear();
            details.losses.clear();
            details.hides_aliases = false;
            *details != TypeDetails::default()
        });
        description.change_types(|ty| {
            if let Type::Opaque { reason, .. } = ty {
                reason.clear();
            }
        });
        description.methods.sort_by(|left, right| left.name.cmp(&right.name));
        description
    }

    /// Returns the description as earlier versions write it, which do not note [unchecked](TypeDetails::unchecked)
    /// parts and omitted zeros.
    #[doc(hidden)]
    #[must_use]
    pub fn without_recent_notes(&self) -> Self {
        let mut description = self.clone();
        for fields in description.types.values_mut().flat_map(TypeDefinition::data_mut) {
            fields.named_mut().iter_mut().for_each(|field| field.omits_zero = false);
        }
        description.type_details.retain(|_, details| {
            details.unchecked.clear();
            *details != TypeDetails::default()
        });
        description
    }

    /// Returns the description without the options `allow` and `no_cancel`.
    #[doc(hidden)]
    #[must_use]
    pub fn without_protection(&self) -> Self {
        let mut description = self.clone();
        for method in &mut description.methods {
            method.allowed_callers.clear();
            method.no_cancel = false;
        }
        description
    }

    /// Returns only the parts that all versions of rpcnet find by tracing `Deserialize`. In addition to
    /// [`for_lock_file`](Self::for_lock_file), removes timeouts, `allow`, `no_cancel`, how streams resume, how
    /// serializing differs from deserializing, sets, the formats of texts, and the details of types.
    #[doc(hidden)]
    #[must_use]
    pub fn without_documentation(&self) -> Self {
        let mut description = self.for_lock_file().without_protection();
        description.type_details.clear();
        for method in &mut description.methods {
            method.timeout = None;
            method.resume = None;
            method.cursor = None;
        }
        for definition in description.types.values_mut() {
            if let TypeDefinition::Enum { variants, .. } = definition {
                variants.iter_mut().for_each(|variant| variant.written_as = None);
            }
            for field in definition.data_mut().into_iter().flat_map(Fields::named_mut) {
                field.written_as = None;
                field.omitted = false;
                field.omits_zero = false;
                field.never_written = false;
                field.distinguishes_null = false;
            }
        }
        description.change_types(|ty| match ty {
            Type::Set(item) => *ty = Type::List(mem::replace(item, Box::new(Type::Binary))),
            Type::Text(name) => name.truncate(texts::without_qualifier(name).len()),
            _ => {}
        });
        description
    }

    /// Returns the description that peers compare. The types that an earlier version of rpcnet
    /// [mistakes](TypeDetails::mistaken_for) for others are opaque, so that it does not refuse calls with them.
    #[doc(hidden)]
    #[must_use]
    pub fn for_peers(&self) -> Self {
        let mut description = self.without_documentation();
        for (name, _) in self.type_details.iter().filter(|(_, details)| details.mistaken_for.is_some()) {
            description.types.insert(name.clone(), TypeDefinition::opaque(name));
        }
        description
    }
}
