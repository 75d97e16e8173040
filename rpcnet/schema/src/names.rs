//! Shortens, chooses and escapes names.

/// Removes the modules from the full name of a type: `alloc::vec::Vec<shop::Item>` becomes `Vec<Item>`.
pub(crate) fn short_name(full: &str) -> String {
    let mut short = String::with_capacity(full.len());
    let mut rest = full;
    while let Some(start) = rest.find(is_in_path) {
        let (before, from) = rest.split_at(start);
        let (path, after) = from.split_at(from.find(|c| !is_in_path(c)).unwrap_or(from.len()));
        short.push_str(before);
        short.push_str(path.rsplit("::").next().unwrap_or(path));
        rest = after;
    }
    short + rest
}

/// Returns the type inside a smart pointer or an `Option`, because serde's visitors do not see these containers.
pub(crate) fn contained_type(mut full: &'static str) -> &'static str {
    while let Some(inner) = CONTAINERS.iter().find_map(|name| full.strip_prefix(name)?.strip_prefix('<')) {
        full = inner.strip_suffix('>').unwrap_or(inner);
    }
    // `DescribedAs<T, D>` stands for `T`.
    let Some(arguments) = full.strip_prefix("rpcnet::call::reflection::described_as::DescribedAs<") else {
        return full;
    };
    let mut depth = 0;
    let is_end = |c: char| {
        depth += i32::from(matches!(c, '<' | '(' | '[')) - i32::from(matches!(c, '>' | ')' | ']'));
        depth == 0 && c == ','
    };
    contained_type(&arguments[..arguments.find(is_end).unwrap_or(0)])
}

/// Returns whether this is the full name of a set of the standard library.
pub(crate) fn is_set(full: &str) -> bool {
    ["alloc::collections::btree::set::BTreeSet<", "std::collections::hash::set::HashSet<"]
        .iter()
        .any(|set| full.starts_with(set))
}

/// Returns `name`, with a number if it is taken.
pub(crate) fn unused(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..u32::MAX).map(|number| format!("{name}{number}"));
    [name.to_owned()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

/// Converts the name of a field or variant to a part of a type's name: `due_date` becomes `DueDate`.
pub(crate) fn capitalized(name: &str) -> String {
    let words = name.split(|c: char| c.is_ascii() && !c.is_ascii_alphanumeric()).map(str::chars);
    words.flat_map(|mut word| word.next().into_iter().flat_map(char::to_uppercase).chain(word)).collect()
}

/// Returns the start of a text from a peer, with control characters escaped, so that it cannot forge log lines.
pub(crate) fn printable(text: &str) -> String {
    let escaped = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    let end = if text.chars().nth(CHARS_MAX).is_some() { "…" } else { "" };
    text.chars().take(CHARS_MAX).map(escaped).collect::<String>() + end
}

const CHARS_MAX: usize = 500;

const CONTAINERS: [&str; 5] =
    ["core::option::Option", "alloc::boxed::Box", "alloc::sync::Arc", "alloc::rc::Rc", "alloc::borrow::Cow"];

/// Returns whether `c` can be part of a path. Braces occur in `{{closure}}`, the module of types that are defined
/// inside a closure.
fn is_in_path(c: char) -> bool {
    !c.is_ascii() || c.is_alphanumeric() || matches!(c, '_' | ':' | '{' | '}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_modules_from_type_names() {
        let cases = [
            ("u32", "u32"),
            ("alloc::string::String", "String"),
            ("alloc::vec::Vec<shop::Item>", "Vec<Item>"),
            ("(u8, core::option::Option<a::b::C<d::E, f::G>>)", "(u8, Option<C<E, G>>)"),
            ("नमस्ते::Größe<商店::注文>", "Größe<注文>"),
            ("[a::B; 3]", "[B; 3]"),
            ("a::b::{{closure}}::C", "C"),
        ];
        for (full, short) in cases {
            assert_eq!(short_name(full), short);
        }
    }

    #[test]
    fn returns_type_inside_containers() {
        assert_eq!(contained_type("core::option::Option<alloc::boxed::Box<a::B<u8>>>"), "a::B<u8>");
        assert_eq!(contained_type("alloc::vec::Vec<u8>"), "alloc::vec::Vec<u8>");
    }
}
