//! Pieces of TypeScript's syntax, in which users' text stays text.

use crate::generate::names::identifier;

/// Returns a string literal.
pub(super) fn literal(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Returns the name of a property, in quotes if necessary.
pub(super) fn property(name: &str) -> String {
    if identifier(name) == name { name.to_owned() } else { literal(name) }
}

/// Returns a doc comment and a line break, or nothing if there is no text.
pub(super) fn comment(text: &str) -> String {
    // The compiler would obey a directive such as `@ts-expect-error`.
    let escape = |line: &str| {
        let line = line.replace(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'), " ");
        line.trim_end().replace("*/", "*\\/").replace("@ts-", "\\@ts-")
    };
    match &*text.trim().lines().map(escape).collect::<Vec<_>>() {
        [] => String::new(),
        [line] => format!("/** {line} */\n"),
        lines => {
            let lines: Vec<_> = lines.iter().map(|line| format!(" * {line}").trim_end().to_owned()).collect();
            format!("/**\n{}\n */\n", lines.join("\n"))
        }
    }
}

/// Returns `items` between brackets, each indented on lines of its own.
pub(super) fn block(open: &str, items: impl IntoIterator<Item = String>, close: &str) -> String {
    let items: Vec<_> = items.into_iter().map(|item| indent(&item)).collect();
    if items.is_empty() { format!("{open}{close}") } else { format!("{open}\n{}\n{close}", items.join("\n")) }
}

pub(super) fn indent(text: &str) -> String {
    let lines = text.split('\n').map(|line| if line.is_empty() { String::new() } else { format!("  {line}") });
    lines.collect::<Vec<_>>().join("\n")
}

/// Converts `snake_case` to `camelCase`.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = name.split('_').filter(|word| !word.is_empty());
    let first = words.next().unwrap_or(name).to_owned();
    words.fold(first, |mut name, word| {
        let mut letters = word.chars();
        name.extend(letters.next().into_iter().flat_map(char::to_uppercase).chain(letters));
        name
    })
}
