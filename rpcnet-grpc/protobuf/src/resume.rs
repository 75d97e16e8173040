//! Advances the arguments of a resumable stream.

use rpcnet_schema::{MethodDescription, ServiceDescription};

use crate::msgpack::{self, Container, Reader, Token};

pub(crate) struct Resume {
    argument: String,
    /// The names of the items' field with the position. `None` if the argument counts the items.
    cursor: Option<Vec<String>>,
}

impl Resume {
    /// Returns `None` if the method is not resumable.
    pub(crate) fn new(service: &ServiceDescription, method: &MethodDescription) -> Option<Self> {
        let described = service.cursor(method).map(|(fields, index)| fields[index].names().cloned().collect());
        let cursor = described.or_else(|| method.cursor.clone().map(|name| vec![name]));
        Some(Self { argument: method.resume.clone()?, cursor })
    }

    pub(crate) fn after(&self, arguments: &[u8], item: &[u8]) -> Option<Vec<u8>> {
        let mut out = Vec::with_capacity(arguments.len());
        let header = Container::Map.start(&mut out);
        msgpack::write_str(&mut out, &self.argument);
        match &self.cursor {
            Some(names) => out.extend_from_slice(names.iter().find_map(|name| Reader(item).find(name))?.value),
            None => msgpack::write_integer(&mut out, Reader(arguments).find_token(&self.argument)?.integer()? + 1),
        }
        let mut reader = Reader(arguments);
        let Token::Map(count) = reader.token().ok()? else { return None };
        let mut written = 1;
        for _ in 0..count {
            let entry = reader.entry().ok()?;
            if entry.name != Some(&self.argument) {
                out.extend_from_slice(entry.encoded);
                written += 1;
            }
        }
        header.finish(&mut out, written);
        Some(out)
    }
}
