//! The syntax of comments, blocks and options.

use prost_reflect::{FileDescriptor, Kind, Value};

use crate::names::ERROR_DETAIL;

/// Returns documentation as line comments, which no character of it can end.
pub(super) fn comment(documentation: &str) -> String {
    let is_unprintable = |letter: char| letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}' | '\u{feff}');
    let mut comment = String::new();
    for line in documentation.trim().lines() {
        let line = line.replace(is_unprintable, " ");
        // Binding and buf take such lines for instructions.
        let is_directive = [ERROR_DETAIL, "buf:"].iter().any(|start| line.trim_start().starts_with(start));
        let quote = if is_directive { "> " } else { "" };
        comment += format!("// {quote}{line}").trim_end();
        comment.push('\n');
    }
    comment
}

pub(super) fn block(head: &str, body: &str) -> String {
    if body.is_empty() {
        return format!("{head} {{}}\n");
    }
    let indented: String = body.lines().flat_map(|line| ["  ", line, "\n"]).collect();
    format!("{head} {{\n{indented}}}\n")
}

pub(super) fn literal(text: &str) -> String {
    format!("\"{}\"", text.as_bytes().escape_ascii())
}

/// Returns the statements for the options of a file, which are texts, flags and enums.
pub(super) fn file_options(file: &FileDescriptor) -> String {
    let options = file.options();
    let statements = options.fields().filter_map(|(option, value)| {
        let value = match (value, option.kind()) {
            (Value::String(text), _) => literal(text),
            (Value::Bool(flag), _) => flag.to_string(),
            (Value::EnumNumber(number), Kind::Enum(values)) => values.get_value(*number)?.name().to_owned(),
            _ => return None,
        };
        Some(format!("option {} = {value};\n", option.name()))
    });
    let mut statements: Vec<_> = statements.collect();
    statements.sort();
    statements.concat()
}
