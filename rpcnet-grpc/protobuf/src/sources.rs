//! Finds and parses `.proto` files, as people and their tools save them.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
};

use prost::Message;
use prost_reflect::prost_types::FileDescriptorSet;
use protox::file::{DescriptorSetFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver};

/// The maximum size of a file or a descriptor set.
const BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum nesting of declarations and options, which the parser follows by recursion.
const DEPTH_MAX: usize = 64;

const TOO_LARGE: &str = "it is larger than 16 MiB";
const EDITIONS: &str = "it uses an edition, but only `syntax = \"proto3\"` and `\"proto2\"` are supported";
const DESCRIPTOR_FILE: &str = "google/protobuf/descriptor.proto";

/// Supplies the file that custom options import. The version of a current `protoc` uses syntax that protox lacks.
pub(crate) struct OptionsFile;

impl FileResolver for OptionsFile {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match name {
            DESCRIPTOR_FILE => GoogleFileResolver::new().open_file(name),
            _ => Err(protox::Error::file_not_found(name)),
        }
    }
}

/// The text of each file, by its name.
pub(crate) struct Texts(pub(crate) BTreeMap<String, String>);

impl FileResolver for Texts {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        parse(name, self.0.get(name).ok_or_else(|| protox::Error::file_not_found(name))?)
    }
}

/// An include folder.
pub(crate) struct Folder(pub(crate) PathBuf);

impl FileResolver for Folder {
    fn resolve_path(&self, path: &Path) -> Option<String> {
        IncludeFileResolver::new(self.0.clone()).resolve_path(path)
    }

    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let path = self.0.join(name);
        let mut bytes = Vec::new();
        match fs::File::open(&path).and_then(|file| file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(protox::Error::file_not_found(name)),
            read => read.map_err(|error| unreadable(name, &error.to_string()))?,
        };
        let file = parse_bytes(name, &bytes)?;
        // With the path of a file, protox notices that an earlier folder has another file of its name.
        let is_unchanged = file.source().is_some_and(|text| text.as_bytes() == bytes);
        if is_unchanged { File::open(name, &path) } else { Ok(file) }
    }
}

/// Like `protoc`, accepts any encoding in comments.
fn parse_bytes(name: &str, bytes: &[u8]) -> Result<File, protox::Error> {
    let text = match String::from_utf8_lossy(bytes) {
        Cow::Borrowed(text) => return parse(name, text),
        Cow::Owned(text) => text,
    };
    let is_intact = |file: &File| {
        let mut declarations = file.file_descriptor_proto().clone();
        declarations.source_code_info = None;
        let replacement = char::REPLACEMENT_CHARACTER.to_string();
        !declarations.encode_to_vec().windows(replacement.len()).any(|part| part == replacement.as_bytes())
    };
    parse(name, &text).ok().filter(is_intact).ok_or_else(|| unreadable(name, "it is not UTF-8: save it as UTF-8"))
}

fn parse(name: &str, text: &str) -> Result<File, protox::Error> {
    if text.len() > BYTES_MAX {
        return Err(unreadable(name, TOO_LARGE));
    }
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    let code = without_comments_and_strings(&text);
    if code.trim_start().starts_with("edition") {
        return Err(unreadable(name, EDITIONS));
    }
    if depth(&code) > DEPTH_MAX {
        return Err(unreadable(name, &format!("it is nested more than {DEPTH_MAX} levels deep")));
    }
    File::from_source(name, &text)
}

fn without_comments_and_strings(mut text: &str) -> String {
    let mut code = String::new();
    while let Some(letter) = text.chars().next() {
        let rest = &text[letter.len_utf8()..];
        text = match letter {
            '/' if rest.starts_with('/') => rest.split_once('\n').map_or("", |(_, after)| after),
            '/' if rest.starts_with('*') => rest[1..].split_once("*/").map_or("", |(_, after)| after),
            '"' | '\'' => after_string(rest, letter),
            _ => {
                code.push(letter);
                rest
            }
        };
    }
    code
}

fn after_string(content: &str, quote: char) -> &str {
    let mut letters = content.chars();
    while let Some(letter) = letters.next().filter(|letter| *letter != quote) {
        if letter == '\\' {
            letters.next();
        }
    }
    letters.as_str()
}

fn depth(code: &str) -> usize {
    let depths = code.chars().scan(0_usize, |depth, letter| {
        match letter {
            '{' | '[' | '<' => *depth += 1,
            '}' | ']' | '>' => *depth = depth.saturating_sub(1),
            _ => {}
        }
        Some(*depth)
    });
    depths.max().unwrap_or_default()
}

/// Returns the files of an encoded set, and their names.
pub(crate) fn descriptor_set(set: &[u8]) -> Result<(DescriptorSetFileResolver, Vec<String>), String> {
    if set.len() > BYTES_MAX {
        return Err(TOO_LARGE.to_owned());
    }
    let explain = |error: prost::DecodeError| match set.trim_ascii_start() {
        [0x1f, 0x8b, ..] => "it is compressed with gzip: decompress it".to_owned(),
        [b'{', ..] => "it is JSON: write the binary form, as `buf build -o set.binpb` does".to_owned(),
        _ => format!("{error}: write it with `protoc --include_imports -o`"),
    };
    let files = FileDescriptorSet::decode(set).map_err(explain)?.file;
    if let Some(file) = files.iter().find(|file| !["", "proto2", "proto3"].contains(&file.syntax())) {
        return Err(format!("`{}`: {EDITIONS}", file.name()));
    }
    let names = files.iter().map(|file| file.name().to_owned()).collect();
    Ok((DescriptorSetFileResolver::decode(set).map_err(explain)?, names))
}

fn unreadable(name: &str, reason: &str) -> protox::Error {
    protox::Error::new(crate::ProtoError(format!("`{name}`: {reason}")))
}
