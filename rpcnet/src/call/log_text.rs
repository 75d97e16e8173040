//! Removes the values of messages from the text of an error, before a log or a span gets it.
//!
//! A decoder's error can quote a value, and so can the validation of a type. A caller receives that text, and may wrap
//! it in further errors. So this module reads texts instead of errors.

use std::{collections::BTreeSet, fmt::Display};

use parking_lot::Mutex;

/// Returns the text of `error`. Of a value that cannot be decoded, it has only the path and the kind of the mistake.
#[cold]
pub fn without_values(error: impl Display) -> String {
    let text = error.to_string();
    let Some((before, rest)) = split_before_path(&text) else { return text };
    let located = rest.strip_prefix('`').and_then(|rest| rest.split_once(NAME_END));
    let reason = located.map_or(rest, |(_, reason)| reason);
    let path = located.map(|(path, _)| format!("`{}`: ", without_keys(path, before.ends_with(ARGUMENTS))));
    // A type's own reason may resemble one of serde's.
    let mistake = if before.ends_with(INVALID_ARGUMENT) { kind_of(reason).to_owned() } else { mistake(reason) };
    let closing = if before.matches('(').count() > before.matches(')').count() { ")" } else { "" };
    format!("{before}{}{mistake}{closing}", path.unwrap_or_default())
}

/// Adds the names of arguments, fields and variants. Any other step of a path may be the key of a map, which is a value.
#[cfg(feature = "reflection")]
pub(super) fn add_declared_names<'a>(names: impl Iterator<Item = &'a str>) {
    DECLARED_NAMES.lock().extend(names.map(Box::from));
}

static DECLARED_NAMES: Mutex<BTreeSet<Box<str>>> = Mutex::new(BTreeSet::new());

/// Splits the text where a decoder's path and reason begin. An application's own error may start with similar words.
fn split_before_path(text: &str) -> Option<(&str, &str)> {
    let after = |start: &str| text.find(start).map(|at| at + start.len());
    let after_name = |start| after(start).and_then(|at| Some(at + text[at..].find(NAME_END)? + NAME_END.len()));
    let of_type = text.match_indices(INVALID_ARGUMENT).map(|(at, start)| at + start.len()).find(|at| {
        let name = text[*at..].strip_prefix('`').and_then(|rest| rest.split_once('`'));
        name.is_some_and(|(_, rest)| rest.starts_with(": "))
    });
    let starts = [after(ARGUMENTS), after(ITEM), after_name("cannot decode a `"), of_type];
    Some(text.split_at(starts.into_iter().flatten().min()?))
}

fn without_keys(path: &str, starts_with_argument: bool) -> String {
    let names = DECLARED_NAMES.lock();
    let steps = path.split('.').enumerate().map(|(index, step)| {
        let name = step.trim_end_matches(|letter: char| letter.is_ascii_digit() || matches!(letter, '[' | ']'));
        let name = step[name.len()..].find('[').map_or(step, |start| &step[..name.len() + start]);
        if name.is_empty() || names.contains(name) || index == 0 && starts_with_argument { step } else { "*" }
    });
    Vec::from_iter(steps).join(".")
}

/// Returns the kind of a decoder's mistake, with the parts of its text that come from the receiver's types.
fn mistake(reason: &str) -> String {
    if WITHOUT_VALUE.iter().any(|start| reason.starts_with(start)) {
        return reason.split([';', ')']).next().unwrap_or_default().to_owned();
    }
    let kind = kind_of(reason);
    // A text that was cut may end within the value.
    match reason.rsplit_once(", expected ").filter(|_| reason.starts_with(kind) && !reason.contains('…')) {
        Some((_, expected)) => format!("{kind}, expected {}", expected.trim_end_matches(')')),
        None => kind.to_owned(),
    }
}

fn kind_of(reason: &str) -> &'static str {
    KINDS.into_iter().find(|kind| reason.starts_with(kind)).unwrap_or("the value is refused")
}

const ARGUMENTS: &str = "cannot decode the arguments: ";
const ITEM: &str = "cannot decode an item of the requests: ";
const NAME_END: &str = "`: ";
const INVALID_ARGUMENT: &str = "invalid argument ";

/// How serde and the decoders start the reasons that can quote a part of the message.
const KINDS: [&str; 7] = [
    "invalid type",
    "invalid value",
    "invalid length",
    "unknown variant",
    "unknown field",
    "unknown argument",
    "the value of the argument",
];

/// How they start the reasons that never do.
const WITHOUT_VALUE: [&str; 13] = [
    "missing field `",
    "missing argument `",
    "duplicate field `",
    "data did not match any variant",
    "recursion limit exceeded",
    "the decoded value needs too much memory",
    "the message ends in the middle",
    "a container has more elements",
    "a string is not UTF-8",
    "unexpected byte 0x",
    "EOF while parsing",
    "expected value at line",
    "trailing characters",
];

#[cfg(all(test, feature = "reflection"))]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_path_and_the_kind_of_a_mistake() {
        add_declared_names(["order", "lines", "sha256", "by_owner"].into_iter());
        for (text, logged) in [
            (
                "refused (cannot decode the arguments: `card`: invalid type: string \"41, expected 11\", expected u64)",
                "refused (cannot decode the arguments: `card`: invalid type, expected u64)",
            ),
            (
                "cannot decode the arguments: `card`: invalid type: string \"41, expected 11…",
                "cannot decode the arguments: `card`: invalid type",
            ),
            (
                "cannot decode a `shop::Order`: `lines[2].sha256`: unknown variant `41`, expected `A` or `B`",
                "cannot decode a `shop::Order`: `lines[2].sha256`: unknown variant, expected `A` or `B`",
            ),
            (
                "Shop.buy: invalid argument `order.by_owner.ada@b.c.4111`: 41 is no card, expected 42",
                "Shop.buy: invalid argument `order.by_owner.*.*.*`: the value is refused",
            ),
            (
                "invalid argument for the payment: invalid argument `order`: 41 is no card",
                "invalid argument for the payment: invalid argument `order`: the value is refused",
            ),
            (
                "cannot decode the arguments: `order`: missing field `id`; check the versions",
                "cannot decode the arguments: `order`: missing field `id`",
            ),
        ] {
            assert_eq!(without_values(text), logged);
        }
    }

    #[test]
    fn keeps_the_errors_of_an_application() {
        for text in ["cannot decode the image: the disk is gone", "invalid argument `--preset` for `ffmpeg`: unknown"] {
            assert_eq!(without_values(text), text);
        }
    }
}
