//! Turns names on the wire into identifiers that are valid in TypeScript and in Python.

use std::collections::BTreeSet;

use unicode_normalization::UnicodeNormalization;

/// The identifiers of a module, a class or a function.
#[derive(Clone, Debug)]
pub(super) struct Scope(BTreeSet<String>);

impl Scope {
    /// Creates a scope in which these words, such as keywords, are taken.
    pub(super) fn new<'a>(reserved: impl IntoIterator<Item = &'a str>) -> Self {
        Self(reserved.into_iter().map(str::to_owned).collect())
    }

    /// Returns an unused identifier for `name`. Appends `_` while it is taken.
    pub(super) fn add(&mut self, name: &str) -> String {
        let mut unique = identifier(name);
        while !self.0.insert(unique.clone()) {
            unique.push('_');
        }
        unique
    }
}

/// Returns `name` with `_` between its words, so that `Page<Item>` becomes `Page_Item`.
///
/// The result is in the normal form NFKC, in which Python compares identifiers. It starts with at most one `_`,
/// because two have a meaning in both languages.
pub(super) fn identifier(name: &str) -> String {
    let name: String = name.nfkc().collect();
    let words: Vec<_> = name.split(|c| !unicode_ident::is_xid_continue(c)).filter(|word| !word.is_empty()).collect();
    let joined = words.join("_");
    let rest = joined.trim_start_matches('_');
    let is_plain = rest == joined && rest.starts_with(unicode_ident::is_xid_start);
    if is_plain { joined } else { format!("_{rest}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_distinct_identifiers() {
        let mut scope = Scope::new(["class"]);
        for (name, expected) in [
            ("Page<(u8, shop::Item)>", "Page_u8_shop_Item"),
            ("class", "class_"),
            ("class_", "class__"),
            ("Größe", "Größe"),
            ("名前", "名前"),
            ("ﬁle", "file"),
            ("file", "file_"),
            ("2fa-code", "_2fa_code"),
            ("__proto__", "_proto__"),
            ("", "_"),
            ("🦀", "__"),
        ] {
            assert_eq!(scope.add(name), expected);
        }
    }
}
