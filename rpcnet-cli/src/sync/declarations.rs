//! Compares the declarations in two versions of a generated module, which shows users the code that they must check.

use std::collections::BTreeMap;

use super::outputs::Language;

/// Returns the names of the types and classes in `old` that `new` lacks or declares differently.
pub(super) fn changed(language: Language, old: &str, new: &str) -> Vec<String> {
    let declarations = |module| match language {
        Language::Python => declarations(python_code(module), python_name),
        Language::Typescript => declarations(typescript_code(module), typescript_name),
        Language::Proto => BTreeMap::new(),
    };
    let new = declarations(new);
    let is_changed = |(name, lines): &(&str, Vec<&str>)| new.get(name) != Some(lines);
    declarations(old).into_iter().filter(is_changed).map(|(name, _)| name.to_owned()).collect()
}

/// Returns the lines of each public declaration. It ends before the next line without indentation.
fn declarations<'a>(
    code: impl Iterator<Item = &'a str>,
    name_in: fn(&str) -> Option<&str>,
) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    let mut current = None;
    for line in code.filter(|line| !line.is_empty()) {
        if !line.starts_with(' ') {
            current = name_in(line).filter(|name| !name.starts_with('_'));
        }
        if let Some(name) = current {
            all.entry(name).or_default().push(line);
        }
    }
    all
}

/// Returns the lines without docstrings.
fn python_code(module: &str) -> impl Iterator<Item = &str> {
    module.split("\"\"\"").step_by(2).flat_map(str::lines).map(str::trim_end)
}

/// Returns the lines without comments.
fn typescript_code(module: &str) -> impl Iterator<Item = &str> {
    module.lines().filter(|line| !line.trim_start().starts_with(['/', '*']))
}

fn python_name(line: &str) -> Option<&str> {
    let alias = || Some(line.split_once(": typing.TypeAlias")?.0);
    line.strip_prefix("class ").or_else(alias)?.split(['(', ':']).next()
}

fn typescript_name(line: &str) -> Option<&str> {
    let rest = ["export interface ", "export type ", "export class "].iter().find_map(|start| line.strip_prefix(start));
    rest?.split([' ', '<']).next()
}
