//! Reduces a description to one method, and finds the methods that two versions have in common.

use std::collections::BTreeMap;

use super::description::{MethodDescription, ServiceDescription, Type, TypeDefinition};

impl ServiceDescription {
    /// Returns the description of a single method, with only the types that it uses. `None` if the service has no such
    /// method.
    pub fn method(&self, name: &str) -> Option<Self> {
        let method = self.methods.iter().find(|method| method.name == name)?;
        let mut types = BTreeMap::new();
        method.parts().for_each(|ty| self.add(ty, &mut types));
        let mut type_documentation = self.type_documentation.clone();
        type_documentation.retain(|name, _| types.contains_key(name));
        let methods = vec![method.clone()];
        Some(Self { methods, types, type_documentation, ..Self::new(&self.name, &self.documentation) })
    }

    /// Returns the names of the methods that are the same in `other`, including all types that they use.
    ///
    /// Takes quadratic time, because it searches the methods of `other` for each method.
    pub(crate) fn unchanged_methods(&self, other: &Self) -> impl Iterator<Item = &str> {
        let is_unchanged = move |method: &&MethodDescription| {
            let types = self.method(&method.name).map(|only| only.types).unwrap_or_default();
            other.methods.contains(method)
                && types.iter().all(|(name, definition)| other.types.get(name) == Some(definition))
        };
        self.methods.iter().filter(is_unchanged).map(|method| &*method.name)
    }

    /// Adds to `types` the definitions of all types that `ty` contains.
    fn add(&self, ty: &Type, types: &mut BTreeMap<String, TypeDefinition>) {
        // Not recursive, because thousands of linked types would overflow the stack.
        let mut unvisited = vec![ty];
        while let Some(ty) = unvisited.pop() {
            match ty {
                Type::Named(name) => {
                    if let Some(definition) = self.types.get(name).filter(|_| !types.contains_key(name)) {
                        types.insert(name.clone(), definition.clone());
                        unvisited.extend(definition.parts());
                    }
                }
                _ => unvisited.extend(ty.parts()),
            }
        }
    }
}
