//! Turns names on the wire into identifiers that are valid in TypeScript and in Python.

use std::collections::{BTreeMap, BTreeSet};

use unicode_normalization::UnicodeNormalization;

use super::input::Input;

/// The identifiers of a module, a class or a function.
#[derive(Clone, Debug)]
pub(super) struct Scope {
    /// Words such as keywords, which no declaration can have.
    reserved: BTreeSet<String>,
    declared: BTreeSet<String>,
}

impl Scope {
    pub(super) fn new<'a>(reserved: impl IntoIterator<Item = &'a str>) -> Self {
        Self { reserved: reserved.into_iter().map(str::to_owned).collect(), declared: BTreeSet::new() }
    }

    pub(super) fn reserve(&mut self, word: &str) {
        self.reserved.insert(word.to_owned());
    }

    fn is_taken(&self, name: &str) -> bool {
        self.reserved.contains(name) || self.declared.contains(name)
    }

    /// Returns an unused identifier that users do not refer to. Appends `_` while it is taken.
    pub(super) fn add_private(&mut self, name: &str) -> String {
        let unique = unused(identifier(name), |name| self.is_taken(name));
        self.declared.insert(unique.clone());
        unique
    }

    /// Returns an unused identifier, and notes if another declaration has taken the wanted one.
    pub(super) fn add(&mut self, name: &str, input: &Input) -> String {
        let wanted = unused(identifier(name), |name| self.reserved.contains(name));
        if self.declared.contains(&wanted) {
            input.note_clash(&wanted);
        }
        self.add_private(name)
    }

    /// Returns identifiers for the members of a class or function within this scope. `convert` changes their case.
    pub(super) fn members(&self, names: &[&str], convert: impl Fn(&str) -> String, input: &Input) -> Vec<String> {
        let free = |name: &str| unused(identifier(&convert(name)), |name| self.is_taken(name));
        let wanted = independent_of_order(names, free);
        let mut own = BTreeSet::new();
        let add = |wanted: String| {
            if own.contains(&wanted) {
                input.note_clash(&wanted);
            }
            let unique = unused(wanted, |name| self.is_taken(name) || own.contains(name));
            own.insert(unique.clone());
            unique
        };
        wanted.into_iter().map(add).collect()
    }

    /// Adds identifiers for the variants of an enum. `convert` changes their case.
    pub(super) fn add_variants(
        &mut self,
        names: &[&str],
        convert: impl Fn(&str) -> String,
        input: &Input,
    ) -> Vec<String> {
        let stable = independent_of_order(names, |name| identifier(&convert(name)));
        stable.iter().map(|name| self.add(name, input)).collect()
    }
}

fn unused(mut name: String, is_taken: impl Fn(&str) -> bool) -> String {
    while is_taken(&name) {
        name.push('_');
    }
    name
}

fn count(names: &[String]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    names.iter().for_each(|name| *counts.entry(name.as_str()).or_default() += 1);
    counts
}

/// Returns identifiers that never pass from one name to another. If several names want one, none of them gets it: each
/// gets a suffix that depends only on its own name.
fn independent_of_order(names: &[&str], wanted: impl Fn(&str) -> String) -> Vec<String> {
    let wanted: Vec<_> = names.iter().map(|name| wanted(&spelled(name))).collect();
    let counts = count(&wanted);
    let unique = |(name, wanted): (&&str, &String)| match counts.get(wanted.as_str()) {
        Some(1) => wanted.clone(),
        _ => format!("{wanted}_{:04X}", rpcnet::__internal::encoding::method_id(name) & 0xffff),
    };
    names.iter().zip(&wanted).map(unique).collect()
}

/// Replaces the symbols in a name with words, so that `<=` becomes `lt eq`. Keeps the separators between words.
fn spelled(name: &str) -> String {
    const SYMBOLS: &str = "<>=!+-*/%&|^~@#$?.,:; ";
    const WORDS: &str = "lt gt eq not plus minus star slash percent and or caret tilde at hash dollar question dot \
        comma colon semicolon space";
    let characters: Vec<_> = name.chars().collect();
    let is_word =
        |index: Option<usize>| index.and_then(|index| characters.get(index)).is_some_and(|c| c.is_alphanumeric());
    let spell = |(index, &c): (usize, &char)| {
        let separates = "-./: ".contains(c) && is_word(index.checked_sub(1)) && is_word(Some(index + 1));
        match SYMBOLS.find(c).and_then(|index| WORDS.split(' ').nth(index)) {
            _ if separates || unicode_ident::is_xid_continue(c) => c.to_string(),
            Some(word) => format!(" {word} "),
            None => format!(" u{:x} ", u32::from(c)),
        }
    };
    if name.is_empty() { "empty".to_owned() } else { characters.iter().enumerate().map(spell).collect() }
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
            assert_eq!(scope.add_private(name), expected);
        }
    }

    #[test]
    fn names_of_members_never_pass_to_another_member() -> Result<(), String> {
        let input = Input::new(Vec::new())?;
        let all = ["id", "@id", "$id", "class", "class_", "a-b", "a_b", "a.b", "<", "<=", "", "🦀", "-1", "+1", "1"];
        let named = |names: &[&'static str]| -> BTreeMap<_, _> {
            let identifiers = Scope::new(["class"]).members(names, str::to_owned, &input);
            identifiers.into_iter().zip(names.iter().copied()).collect()
        };
        let complete = named(&all);
        assert_eq!(complete.len(), all.len());
        for count in 1..=all.len() {
            let reversed: Vec<_> = all.iter().rev().take(count).copied().collect();
            for (identifier, name) in named(&all[..count]).into_iter().chain(named(&reversed)) {
                assert!(complete.get(&identifier).is_none_or(|owner| *owner == name), "`{identifier}` was `{name}`");
            }
        }
        let names = |names: &[&str]| Scope::new([]).members(names, str::to_owned, &input);
        assert_eq!(names(&["@id", "id", "a-b", "<="]), ["at_id", "id", "a_b", "lt_eq"]);
        assert!(!names(&["a_b", "a-b"]).contains(&"a_b".to_owned()));
        assert_eq!(input.warning(), None);
        Ok(())
    }

    #[test]
    fn names_of_variants_do_not_depend_on_their_order() -> Result<(), String> {
        let input = Input::new(Vec::new())?;
        let named = |names: &[&str]| Scope::new([]).add_variants(names, str::to_uppercase, &input);
        let mut reversed = named(&["<", "a-b", "a_b", "MB", "Mb"]);
        reversed.reverse();
        assert_eq!(named(&["Mb", "MB", "a_b", "a-b", "<"]), reversed);
        assert_eq!(input.warning(), None);
        Ok(())
    }

    #[test]
    fn types_that_want_one_identifier_cause_a_warning() -> Result<(), String> {
        let input = Input::new(Vec::new())?;
        let mut scope = Scope::new([]);
        assert_eq!(["Page<Item>", "Page_Item"].map(|name| scope.add(name, &input)), ["Page_Item", "Page_Item_"]);
        assert!(input.warning().is_some_and(|warning| warning.contains("`Page_Item`")));
        Ok(())
    }
}
