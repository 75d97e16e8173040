//! Names a declaration and its line in the importer's messages.

use std::fmt;

use prost_reflect::{
    EnumDescriptor, EnumValueDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, MessageDescriptor,
    MethodDescriptor, OneofDescriptor, ServiceDescriptor,
};

/// Any part of a file that has a name.
#[derive(Clone, PartialEq)]
pub(super) struct Declaration {
    pub(super) full_name: String,
    file: FileDescriptor,
    path: Vec<i32>,
}

macro_rules! from {
    ($($Descriptor:ty),*) => {$(
        impl From<&$Descriptor> for Declaration {
            fn from(part: &$Descriptor) -> Self {
                Self { full_name: part.full_name().to_owned(), file: part.parent_file(), path: part.path().to_vec() }
            }
        }
    )*};
}

from!(MessageDescriptor, FieldDescriptor, OneofDescriptor, ExtensionDescriptor);
from!(EnumDescriptor, EnumValueDescriptor, ServiceDescriptor, MethodDescriptor);

impl Declaration {
    /// Returns the file and the line. A descriptor set may have no lines.
    fn place(&self) -> String {
        let mut locations = self.file.file_descriptor_proto().source_code_info.iter().flat_map(|info| &info.location);
        match locations.find(|location| location.path == self.path).and_then(|location| location.span.first()) {
            Some(index) => format!("{}:{}", self.file.name(), i64::from(*index) + 1),
            None => self.file.name().to_owned(),
        }
    }
}

/// The start of a sentence, such as ``shop.proto:7: `shop.Order` ``.
impl fmt::Display for Declaration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: `{}`", self.place(), self.full_name)
    }
}
