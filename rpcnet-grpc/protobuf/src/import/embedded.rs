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

pub(super) const RESULT: &str = "::std::result::Result<::rpcnet_grpc::Proto, ::rpcnet_grpc::ProtoError>";

/// Returns the function that gives the gateway its files.
pub(super) fn function(exclusions: &BTreeSet<String>) -> String {
    let body = format!(
        "static FILES: ::std::sync::OnceLock<{RESULT}> =\n    ::std::sync::OnceLock::new();\n\
         let proto = FILES.get_or_init(|| ::rpcnet_grpc::Proto::from_descriptor_set(FILE_DESCRIPTOR_SET)).clone()?;\n"
    );
    let head = format!("pub fn proto() -> {RESULT}");
    format!("/// Returns the files for `GrpcGateway::builder`.\n{}", block(&head, &(body + &last_lines(exclusions))))
}

/// Returns the lines that apply the exclusions to the variable `proto`, and return it.
pub(super) fn last_lines(exclusions: &BTreeSet<String>) -> String {
    exclusions.iter().map(|name| format!("let proto = proto.exclude({name:?});\n")).collect::<String>() + "Ok(proto)"
}

/// Returns the name of each file, and its record of a `FileDescriptorSet` as the text of a literal. A file follows its
/// imports. Otherwise, the order is that of the names.
pub(super) fn files(proto: &Proto) -> Vec<(String, String)> {
    let mut waiting: Vec<_> = proto.pool.files().filter(|file| !is_built_in(file)).collect();
    waiting.sort_by(|left, right| left.name().cmp(right.name()));
    let mut files = Vec::new();
    while let Some(index) = waiting.iter().position(|file| file.dependencies().all(|it| !waiting.contains(&it))) {
        let file = waiting.remove(index);
        files.push((file.name().to_owned(), escaped_record(&file)));
    }
    files
}

/// The result has no character that formatting could change.
fn escaped_record(file: &FileDescriptor) -> String {
    /// The field of a `FileDescriptorSet`.
    const FILE: u32 = 1;
    let mut record = Vec::new();
    wire::write_key(&mut record, FILE, WireType::LengthDelimited);
    wire::write_bytes(&mut record, &without_comments(&file.encode_to_vec()));
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() || b"._/".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("\\x{byte:02x}"),
    };
    record.into_iter().map(escape).collect()
}

/// Returns the constant with the `files`. Each starts a line.
pub(super) fn descriptors(files: &[(String, String)]) -> String {
    const LINE_BYTES: usize = 90;
    const ESCAPE_BYTES: usize = r"\x00".len();
    let mut lines = Vec::new();
    for (_, record) in files {
        let mut rest = record.as_str();
        while rest.len() > LINE_BYTES + ESCAPE_BYTES {
            let escape = rest[LINE_BYTES..LINE_BYTES + ESCAPE_BYTES].find('\\').unwrap_or(ESCAPE_BYTES);
            let (line, after) = rest.split_at(LINE_BYTES + escape);
            lines.push(line);
            rest = after;
        }
        lines.push(rest);
    }
    let literal = lines.join("\\\n    ");
    format!(
        "/// The encoded `FileDescriptorSet` of the files.\npub const FILE_DESCRIPTOR_SET: &[u8] = b\"\\\n    {literal}\";\n"
    )
}

/// Splits a source into the text before the literal of the descriptors, its content, and the rest.
pub(super) fn split(source: &str) -> (&str, &str, &str) {
    let find = || {
        let constant = source.rfind("const FILE_DESCRIPTOR_SET")?;
        let start = constant + source[constant..].find('"')? + 1;
        let (before, rest) = source.split_at(start);
        let (literal, after) = rest.split_at(rest.find('"')?);
        Some((before, literal, after))
    };
    find().unwrap_or((source, "", ""))
}

/// Returns the content of the literal in a source, as one line.
pub(super) fn literal_of(source: &str) -> String {
    let (_, literal, _) = split(source);
    literal.lines().map(|line| line.trim().trim_end_matches('\\')).collect()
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
