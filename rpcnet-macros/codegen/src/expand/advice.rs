//! Selects the advice that rustc prints if an argument or a value cannot be sent.
//!
//! A name does not tell whether a type can be sent: `Request<T>` may be tonic's or the user's own. So rustc decides,
//! and the name only selects the trait that the type must implement. All of these traits are implemented for the same
//! types, but their error messages differ. They are defined in `rpcnet/src/wire/codec/advice.rs`.

use proc_macro2::{Ident, Span};
use syn::visit::{self, Visit};
use syn::{GenericArgument, Path, Type};

use crate::stream;

/// Returns the trait whose error message contains special advice for `ty` or a part of it. `None` selects the general
/// advice.
pub(super) fn of(ty: &Type) -> Option<Ident> {
    let mut finder = Finder { found: None };
    finder.visit_type(ty);
    finder.found.map(|name| Ident::new(name, Span::call_site()))
}

/// The traits whose error messages contain special advice, and the names of the types that the advice is for.
const ADVICE: [(&str, &[&str]); 4] = [
    ("Secret", &["SecretString"]),
    ("ContextArgument", &["Context"]),
    ("CallMetadata", &["HeaderMap", "MetadataMap"]),
    ("ForeignType", &["Bytes", "Decimal", "NaiveDate", "NaiveDateTime", "OffsetDateTime", "Ulid", "Url", "Uuid"]),
];

/// Like [`ADVICE`], but only for types with generic parameters. Types with these names but without parameters are often
/// the user's own.
const GENERIC_ADVICE: [(&str, &[&str]); 4] = [
    ("Secret", &["Secret", "SecretBox", "SecretSlice", "SecretVec"]),
    ("Wrapper", &["Form", "Json", "Path", "Query", "Request", "Response"]),
    ("HandlerState", &["Data", "Extension", "State"]),
    ("ChannelEnd", &["Receiver", "ReceiverStream", "Sender", "UnboundedReceiver", "UnboundedSender"]),
];

/// Like [`ADVICE`], but for the ends of names.
const SUFFIX_ADVICE: [(&str, &str); 2] = [("RemoteObject", "Client"), ("StreamAlias", "Stream")];

struct Finder {
    found: Option<&'static str>,
}

impl<'ast> Visit<'ast> for Finder {
    fn visit_path(&mut self, path: &'ast Path) {
        let name = path.segments.last().map(|last| last.ident.to_string()).unwrap_or_default();
        let by_suffix = SUFFIX_ADVICE.iter().find(|(_, suffix)| name.ends_with(suffix)).map(|(advice, _)| *advice);
        self.found = self.found.or_else(|| advice(path)).or(by_suffix);
        visit::visit_path(self, path);
    }
}

fn advice(path: &Path) -> Option<&'static str> {
    let last = path.segments.last()?;
    let mut arguments = stream::arguments(last).into_iter().flat_map(|arguments| &arguments.args);
    if arguments.any(|argument| matches!(argument, GenericArgument::Lifetime(name) if name.ident != "static")) {
        return Some("BorrowingType");
    }
    let advice = if last.arguments.is_empty() { ADVICE } else { GENERIC_ADVICE };
    let is_named = |names: &[&str]| names.iter().any(|name| last.ident == name);
    advice.iter().find(|(_, names)| is_named(names)).map(|(advice, _)| *advice)
}

#[cfg(test)]
mod tests {
    use syn::parse_str;

    use super::*;

    fn check(ty: &str, expected: Option<&str>) {
        let advice = of(&parse_str(ty).expect("a type")).map(|advice| advice.to_string());
        assert_eq!(advice.as_deref(), expected, "{ty}");
    }

    #[test]
    fn advice_depends_on_the_names_in_a_type() {
        check("Greeting", None);
        check("Request", None);
        check("Option<CounterClient>", Some("RemoteObject"));
        check("tonic::Request<Greeting>", Some("Wrapper"));
        check("Vec<(u8, uuid::Uuid)>", Some("ForeignType"));
    }
}
