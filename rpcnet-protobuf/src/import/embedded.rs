//! Embeds the descriptors of the files, so that the program needs neither them nor `protoc`.

use std::collections::BTreeSet;

use prost::encoding::WireType;
use prost_reflect::FileDescriptor;
use protox::file::{FileResolver, GoogleFileResolver};

use super::modules::block;
use crate::{
    Proto,
    wire::{self, Records},
};

pub(super) fn is_built_in(file: &FileDescriptor) -> bool {
    GoogleFileResolver::new().open_file(file.name()).is_ok()
}

/// Returns the function that gives the gateway its files.
pub(super) fn function(exclusions: &BTreeSet<String>) -> String {
    let mut body = "let proto = ::rpcnet_grpc::Proto::from_descriptor_set(FILE_DESCRIPTOR_SET)?;\n".to_owned();
    for name in exclusions {
        body += &format!("let proto = proto.exclude({name:?});\n");
    }
    let head = "pub fn proto() -> ::std::result::Result<::rpcnet_grpc::Proto, ::rpcnet_grpc::ProtoError>";
    format!("/// Returns the files for `GrpcGateway::builder`.\n{}", block(head, &(body + "Ok(proto)")))
}

/// Returns the constant with the descriptors. Its literal has no character that formatting could change.
pub(super) fn descriptors(proto: &Proto) -> String {
    const LINE_BYTES: usize = 90;
    /// The field of a `FileDescriptorSet`.
    const FILE: u32 = 1;
    let mut set = Vec::new();
    for file in proto.pool.files().filter(|file| !is_built_in(file)) {
        wire::write_key(&mut set, FILE, WireType::LengthDelimited);
        wire::write_bytes(&mut set, &without_comments(&file.encode_to_vec()));
    }
    let mut lines = vec![String::new()];
    for byte in set {
        let is_plain = byte.is_ascii_alphanumeric() || b"._/".contains(&byte);
        let text = if is_plain { char::from(byte).to_string() } else { format!("\\x{byte:02x}") };
        match lines.last_mut().filter(|line| line.len() < LINE_BYTES) {
            Some(line) => *line += &text,
            None => lines.push(text),
        }
    }
    let literal = lines.join("\\\n    ");
    format!(
        "/// The encoded `FileDescriptorSet` of the files.\npub const FILE_DESCRIPTOR_SET: &[u8] = b\"\\\n    {literal}\";\n"
    )
}

/// Removes the source information from an encoded file. Decoding it would lose its custom options.
fn without_comments(file: &[u8]) -> Vec<u8> {
    const SOURCE_CODE_INFO: u32 = 9;
    let mut kept = Vec::new();
    let mut records = Records(file);
    let mut before = records.0;
    while let Ok(Some(record)) = records.read() {
        if record.field != SOURCE_CODE_INFO {
            kept.extend_from_slice(&before[..before.len() - records.0.len()]);
        }
        before = records.0;
    }
    kept
}
