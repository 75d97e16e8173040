//! Finds the edits of a `.proto` file that writing it again would remove. This module performs no IO.
//!
//! The generator keeps names, numbers and the options of the file. Comments and declarations come from the Rust types,
//! so their checksum tells whether a person has added some.

use std::collections::BTreeSet;

use rpcnet::__internal::encoding::method_id;

/// Returns the text that replaces `existing`: `generated` with its checksum. Both start after the file's marker.
///
/// # Errors
///
/// Lists the edits that would be lost.
pub(super) fn replacement(existing: &str, generated: &str) -> Result<String, String> {
    if existing == generated {
        return Ok(generated.to_owned());
    }
    let (before, after) = (parts(existing), parts(generated));
    let recorded = existing.lines().find_map(|line| line.strip_prefix(CHECKSUM));
    let is_edited = recorded.is_some_and(|recorded| recorded.trim() != checksum(&before));
    let lost = before.difference(&after).filter(|part| is_edited || part.origin == Origin::Person);
    let lost: String = lost.map(|part| format!("\n  {}", part.text)).collect();
    if !lost.is_empty() {
        return Err(format!(
            "the existing .proto file was edited, and would lose these parts. Delete them there. A comment belongs \
             into the documentation of the Rust item:{lost}"
        ));
    }
    Ok(format!("{CHECKSUM}{}\n{generated}", checksum(&after)))
}

/// A comment, an option, or the head of a declaration.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    text: String,
    origin: Origin,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    /// The generator never writes such a part.
    Person,
    Unknown,
}

fn parts(file: &str) -> BTreeSet<Part> {
    let mut parts = BTreeSet::new();
    let mut add = |origin, text: &str| parts.insert(Part { text: text.trim().to_owned(), origin });
    for line in file.lines().filter(|line| !line.starts_with(CHECKSUM)) {
        let (code, comment) = line.trim().split_at(comment_start(line.trim()));
        if !comment.is_empty() {
            add(if code.is_empty() && comment.starts_with("//") { Origin::Unknown } else { Origin::Person }, comment);
        }
        let mut words = code.split([' ', '\t', '=', '{', ';']).filter(|word| !word.is_empty());
        match (words.next(), words.next()) {
            (Some("option"), Some("idempotency_level")) => false,
            (Some("option"), Some(name)) => add(Origin::Person, &format!("option {name}")),
            (Some(kind @ ("message" | "enum" | "service" | "extend" | "import")), Some(name)) => {
                add(Origin::Unknown, &format!("{kind} {name}"))
            }
            _ => code.contains('[') && add(Origin::Person, code),
        };
    }
    parts
}

/// Returns the start of the comment in a line, or else its length.
fn comment_start(line: &str) -> usize {
    let mut quote = None;
    let mut bytes = line.bytes().enumerate();
    while let Some((index, byte)) = bytes.next() {
        match (quote, byte) {
            (None, b'/') => return index,
            (None, b'"' | b'\'') => quote = Some(byte),
            (Some(_), b'\\') => _ = bytes.next(),
            (Some(open), _) if open == byte => quote = None,
            _ => {}
        }
    }
    line.len()
}

fn checksum(parts: &BTreeSet<Part>) -> String {
    let generated = parts.iter().filter(|part| part.origin == Origin::Unknown);
    format!("{:016x}", method_id(&generated.map(|part| part.text.as_str()).collect::<String>()))
}

const CHECKSUM: &str = "// Checksum of the comments and declarations: ";

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str =
        "option go_package = \"a//b\";\n// A row.\nmessage Row {\n  uint32 id = 1;\n}\nmessage Old {}\n";
    const SECOND: &str = "option go_package = \"a//b\";\n// One row.\nmessage Row {\n  uint32 id = 1;\n}\n";

    #[test]
    fn unedited_file_follows_the_rust_types() -> Result<(), String> {
        let written = replacement("", FIRST)?;
        assert_eq!(replacement(&written, FIRST)?, written);
        for existing in [&written, FIRST, &written.replace("uint32 id = 1;", "reserved 1;")] {
            assert!(replacement(existing, SECOND)?.ends_with(SECOND));
        }
        Ok(())
    }

    #[test]
    fn edit_that_would_be_lost_is_refused() -> Result<(), String> {
        let written = replacement("", FIRST)?;
        for (edit, named) in [
            ("uint32 id = 1 [json_name = \"rowId\"];", "json_name"),
            ("uint32 id = 1; // Billing reads this.", "Billing"),
            ("// Billing reads this.\n  uint32 id = 1;", "Billing"),
            ("/* Billing\n reads this. */ uint32 id = 1;", "Billing"),
            ("option deprecated = true;\n  uint32 id = 1;", "option deprecated"),
            ("uint32 id = 1;\n}\nmessage Extra {", "message Extra"),
        ] {
            let error = replacement(&written.replace("uint32 id = 1;", edit), FIRST).expect_err(edit);
            assert!(error.contains(named), "{error}");
        }
        Ok(())
    }
}
