//! Lists the direct parts of methods, definitions and types.

use crate::{Field, Fields, MethodDescription, ServiceDescription, Type, TypeDefinition};

impl ServiceDescription {
    /// Returns the [parts](MethodDescription::parts) of all methods.
    pub fn roots(&self) -> impl Iterator<Item = &Type> {
        self.methods.iter().flat_map(MethodDescription::parts)
    }

    pub(crate) fn roots_mut(&mut self) -> impl Iterator<Item = &mut Type> {
        self.methods.iter_mut().flat_map(MethodDescription::parts_mut)
    }

    /// Passes each type in the methods and definitions to `change`, the parts of a container before the container.
    pub fn change_types(&mut self, mut change: impl FnMut(&mut Type)) {
        self.roots_mut().for_each(|root| root.change(&mut change));
        for fields in self.types.values_mut().flat_map(TypeDefinition::data_mut) {
            fields.parts_mut().into_iter().for_each(|part| part.change(&mut change));
        }
    }
}

impl MethodDescription {
    /// Returns the types of the arguments, the streamed requests, the response and the error, in this order.
    pub fn parts(&self) -> impl Iterator<Item = &Type> {
        self.request_parts().chain([&self.response, &self.error])
    }

    /// Returns the types of the arguments and of the streamed requests.
    pub(crate) fn request_parts(&self) -> impl Iterator<Item = &Type> {
        self.arguments.iter().map(|argument| &argument.ty).chain(&self.requests)
    }

    /// Returns the name of each of the [parts](Self::parts) in messages.
    pub(crate) fn part_names(&self) -> impl Iterator<Item = String> {
        let arguments = self.arguments.iter().map(|argument| argument.name.as_str());
        let parts = arguments.chain(self.requests.as_ref().map(|_| "requests")).chain(["response", "error"]);
        parts.map(|part| format!("{}.{part}", self.name))
    }

    fn parts_mut(&mut self) -> impl Iterator<Item = &mut Type> {
        let arguments = self.arguments.iter_mut().map(|argument| &mut argument.ty);
        arguments.chain(&mut self.requests).chain([&mut self.response, &mut self.error])
    }
}

impl TypeDefinition {
    /// Returns the fields of a struct, or those of each variant.
    pub fn data(&self) -> Vec<&Fields> {
        match self {
            Self::Struct(fields) => vec![fields],
            Self::Enum { variants, .. } => variants.iter().map(|variant| &variant.fields).collect(),
        }
    }

    /// Returns one element of [`data`](Self::data), in constant time.
    pub(crate) fn data_at(&self, index: usize) -> Option<&Fields> {
        match self {
            Self::Struct(fields) => (index == 0).then_some(fields),
            Self::Enum { variants, .. } => variants.get(index).map(|variant| &variant.fields),
        }
    }

    pub(crate) fn data_mut(&mut self) -> Vec<&mut Fields> {
        match self {
            Self::Struct(fields) => vec![fields],
            Self::Enum { variants, .. } => variants.iter_mut().map(|variant| &mut variant.fields).collect(),
        }
    }

    /// Returns the types of all fields.
    pub fn parts(&self) -> impl Iterator<Item = &Type> {
        self.data().into_iter().flat_map(Fields::parts)
    }
}

impl Fields {
    /// Returns the fields that have names.
    pub fn named(&self) -> &[Field] {
        if let Self::Named(fields) = self { fields } else { &[] }
    }

    pub(crate) fn named_mut(&mut self) -> &mut [Field] {
        if let Self::Named(fields) = self { fields } else { &mut [] }
    }

    /// Returns the name of a [part](Self::parts) in messages. `owner` names the struct or variant.
    pub(crate) fn part_name(&self, owner: &str, index: usize) -> String {
        match (self, self.named().get(index)) {
            (_, Some(field)) => format!("{owner}.{}", field.name),
            (Self::Newtype(_), None) => owner.to_owned(),
            (_, None) => format!("{owner}.{index}"),
        }
    }

    /// Returns the types of the fields.
    pub fn parts(&self) -> Vec<&Type> {
        match self {
            Self::Unit | Self::Opaque => Vec::new(),
            Self::Newtype(ty) => vec![ty],
            Self::Tuple(types) => types.iter().collect(),
            Self::Named(fields) => fields.iter().map(|field| &field.ty).collect(),
        }
    }

    /// Returns one of the [parts](Self::parts), in constant time.
    pub(crate) fn part(&self, index: usize) -> Option<&Type> {
        match self {
            Self::Unit | Self::Opaque => None,
            Self::Newtype(ty) => (index == 0).then_some(ty),
            Self::Tuple(types) => types.get(index),
            Self::Named(fields) => fields.get(index).map(|field| &field.ty),
        }
    }

    pub(crate) fn parts_mut(&mut self) -> Vec<&mut Type> {
        match self {
            Self::Unit | Self::Opaque => Vec::new(),
            Self::Newtype(ty) => vec![ty],
            Self::Tuple(types) => types.iter_mut().collect(),
            Self::Named(fields) => fields.iter_mut().map(|field| &mut field.ty).collect(),
        }
    }
}

impl Type {
    /// Returns the type inside all `Option`s.
    pub fn without_options(&self) -> &Self {
        if let Self::Optional(value) = self { value.without_options() } else { self }
    }

    /// Returns the types inside a container. Does not look into named types.
    pub fn parts(&self) -> Vec<&Self> {
        match self {
            Self::Optional(part) | Self::List(part) | Self::Set(part) | Self::Array(part, _) => vec![part],
            Self::Tuple(parts) => parts.iter().collect(),
            Self::Map(key, value) => vec![key, value],
            Self::Primitive(_)
            | Self::Binary
            | Self::TensorOf(_)
            | Self::Text(_)
            | Self::Named(_)
            | Self::Opaque { .. } => Vec::new(),
        }
    }

    /// Returns the names of the structs and enums in the type. Does not look into them.
    pub fn names(&self) -> Vec<&str> {
        match self {
            Self::Named(name) => vec![name],
            _ => self.parts().into_iter().flat_map(Self::names).collect(),
        }
    }

    pub(crate) fn change(&mut self, change: &mut impl FnMut(&mut Self)) {
        self.parts_mut().into_iter().for_each(|part| part.change(change));
        change(self);
    }

    pub(crate) fn parts_mut(&mut self) -> Vec<&mut Self> {
        match self {
            Self::Optional(part) | Self::List(part) | Self::Set(part) | Self::Array(part, _) => vec![part],
            Self::Tuple(parts) => parts.iter_mut().collect(),
            Self::Map(key, value) => vec![key, value],
            Self::Primitive(_)
            | Self::Binary
            | Self::TensorOf(_)
            | Self::Text(_)
            | Self::Named(_)
            | Self::Opaque { .. } => Vec::new(),
        }
    }
}
