//! Reduces a description to one method, and finds the methods that two versions have in common.

use crate::{MethodDescription, ServiceDescription, Type};

impl ServiceDescription {
    /// Returns the description of a single method, with only the types that it uses. `None` if the service has no such
    /// method.
    pub fn method(&self, name: &str) -> Option<Self> {
        let method = self.methods.iter().find(|method| method.name == name)?;
        let mut only = Self::new(&self.name, &self.documentation);
        only.methods.push(method.clone());
        for ty in self.reachable(method.parts()) {
            let Type::Named(name) = ty else { continue };
            let (Some(definition), false) = (self.types.get(name), only.types.contains_key(name)) else { continue };
            only.types.insert(name.clone(), definition.clone());
            only.type_documentation.extend(self.type_documentation.get(name).map(|text| (name.clone(), text.clone())));
            only.type_details.extend(self.details(ty).map(|details| (name.clone(), details.clone())));
        }
        Some(only)
    }

    /// Returns the names of the methods that are the same in `other`, including all types that they use.
    ///
    /// Takes quadratic time, because it searches the methods of `other` for each method.
    #[doc(hidden)]
    pub fn unchanged_methods(&self, other: &Self) -> impl Iterator<Item = &str> {
        let is_unchanged = move |method: &&MethodDescription| {
            let types = self.method(&method.name).map(|only| only.types).unwrap_or_default();
            other.methods.contains(method)
                && types.iter().all(|(name, definition)| other.types.get(name) == Some(definition))
        };
        self.methods.iter().filter(is_unchanged).map(|method| &*method.name)
    }
}
