//! Writes Python's literals and calls.

/// Returns a string literal.
pub(super) fn literal(text: &str) -> String {
    format!("\"{}\"", escaped(text))
}

/// Returns a string literal for a text with many double quotes.
pub(super) fn single_quoted(text: &str) -> String {
    let escape = |c: char| match c {
        '"' => c.to_string(),
        '\'' => "\\'".to_owned(),
        _ => escaped(&c.to_string()),
    };
    format!("'{}'", text.chars().map(escape).collect::<String>())
}

pub(super) fn list(texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    format!("[{}]", texts.into_iter().map(|text| literal(text.as_ref())).collect::<Vec<_>>().join(", "))
}

/// Returns the argument `name="text"`, if there is a text.
pub(super) fn keyword(name: &str, text: Option<&String>) -> Option<String> {
    text.map(|text| format!("{name}={}", literal(text)))
}

/// Returns the argument `name=True` for each flag that is set.
pub(super) fn flags<'a>(flags: impl IntoIterator<Item = (&'a str, bool)>) -> impl Iterator<Item = String> {
    flags.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| format!("{name}=True"))
}

/// Returns a call with one argument per line.
pub(super) fn call(function: &str, arguments: impl IntoIterator<Item = String>) -> String {
    let lines: String = arguments.into_iter().map(|argument| indented(&(argument + ","))).collect();
    if lines.is_empty() { format!("{function}()") } else { format!("{function}(\n{lines})") }
}

/// Returns the lines of a docstring, or nothing for an empty text.
pub(super) fn docstring(text: &str) -> String {
    let lines: Vec<_> = text.trim().lines().map(escaped).collect();
    match &lines[..] {
        [] => String::new(),
        [line] => format!("\"\"\"{line}\"\"\"\n"),
        _ => format!("\"\"\"{}\n\"\"\"\n", lines.join("\n")),
    }
}

/// Returns a class, after two empty lines.
pub(super) fn class(head: &str, documentation: &str, body: &str) -> String {
    let body = format!("{}\n{}", docstring(documentation), body.trim_start());
    format!("\n\n{head}:\n{}", indented(if body.trim().is_empty() { "pass" } else { body.trim() }))
}

pub(super) fn indented(code: &str) -> String {
    code.lines().map(|line| if line.is_empty() { "\n".into() } else { format!("    {line}\n") }).collect()
}

fn escaped(text: &str) -> String {
    let escape = |c: char| match c {
        '\\' | '"' => format!("\\{c}"),
        // Rust escapes the characters that are not printable.
        _ if c != '\'' && c.escape_debug().len() > 1 => format!("\\U{:08x}", u32::from(c)),
        _ => c.to_string(),
    };
    text.chars().map(escape).collect()
}
