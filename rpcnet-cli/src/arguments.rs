//! Checks and converts JSON arguments according to the description of their method.

use rpcnet_schema::{
    Field, Primitive, ServiceDescription, Type, Value,
    walk::{self, Path, UnknownEntry, Visitor},
};

use crate::output::print_warnings;

/// Converts arguments to the types that the method expects, because JSON has no binary data, and its map keys are
/// always strings.
///
/// # Errors
///
/// Returns an error for an unknown argument or field, which the server would ignore. If the name may be an alias that
/// the description lacks, only prints a warning. The server reports all other mistakes.
pub(crate) fn prepare(arguments: &mut Value, expected: &[Field], service: &ServiceDescription) -> Result<(), String> {
    if !matches!(arguments, Value::Map(_)) {
        return Err(format!("the arguments must be a JSON object with {}", names(expected, "argument")));
    }
    let mut preparation = Preparation::default();
    walk::arguments(service, expected, arguments, &mut preparation)?;
    preparation.finish()
}

/// Converts and checks a request of a stream, like [`prepare`].
pub(crate) fn prepare_request(request: &mut Value, ty: &Type, service: &ServiceDescription) -> Result<(), String> {
    let mut preparation = Preparation::default();
    walk::value(service, "request", ty, request, &mut preparation)?;
    preparation.finish()
}

#[derive(Default)]
struct Preparation {
    warnings: Vec<String>,
}

impl Preparation {
    fn finish(self) -> Result<(), String> {
        print_warnings(self.warnings).map_err(|error| error.to_string())
    }
}

impl Visitor for Preparation {
    /// Sends bytes as binary data, like typed clients, because a list of numbers takes more time.
    fn value(&mut self, ty: &Type, value: &mut Value, _: &Path) -> Result<(), String> {
        if *ty == Type::Binary || matches!(ty, Type::List(item) if **item == Type::Primitive(Primitive::U8)) {
            value.convert_to_binary();
        }
        Ok(())
    }

    fn key(&mut self, ty: &Type, key: &mut Value) {
        convert_key(key, ty);
    }

    fn unknown(&mut self, entry: &UnknownEntry<'_>, path: &Path) -> Result<(), String> {
        let (owner, kind) =
            if path.is_empty() { ("the method".into(), "argument") } else { (format!("`{path}`"), "field") };
        let problem = format!("{owner} has no {kind} `{}`: expected {}", entry.name, names(entry.expected, kind));
        if !entry.may_be_alias {
            return Err(problem);
        }
        self.warnings.push(format!("{problem}; the server ignores it, unless it is an alias of one of them"));
        Ok(())
    }
}

/// Lists names for an error message. `kind` says whether they are fields or arguments.
fn names(fields: &[Field], kind: &str) -> String {
    let names: Vec<_> = fields.iter().map(|field| format!("`{}`", field.name)).collect();
    if names.is_empty() { format!("no {kind}s") } else { names.join(", ") }
}

/// Converts a key to a number or `bool` if that is its type. Leaves an invalid key unchanged, so that the server
/// rejects it.
fn convert_key(key: &mut Value, ty: &Type) {
    let Value::Text(text) = key else { return };
    let converted = match ty {
        Type::Primitive(Primitive::Str | Primitive::Char) => None,
        Type::Primitive(Primitive::Bool) => text.parse().ok().map(Value::Bool),
        Type::Primitive(_) => {
            let negative = || text.parse().ok().map(Value::Negative);
            text.parse().ok().map(Value::Unsigned).or_else(negative)
        }
        _ => None,
    };
    if let Some(converted) = converted {
        *key = converted;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TYPES: &str = r#"{
        "Event": {"enum": {"tagging": {"internal": "type"}, "variants": [
            {"name": "Stored", "fields": {"named": [{"name": "data", "type": "binary", "aliases": ["bytes"]}]}}]}},
        "Change": {"enum": {"tagging": {"adjacent": ["t", "c"]}, "variants": [
            {"name": "Set", "fields": {"newtype": "binary"}}]}},
        "Logged": {"struct": {"named": [
            {"name": "id", "type": {"primitive": "u8"}},
            {"name": "event", "type": {"named": "Event"}, "flattened": true}]}},
        "Endless": {"struct": {"newtype": {"optional": {"named": "Endless"}}}}
    }"#;

    /// Returns the prepared value in the format of `Debug`.
    fn prepared(ty: &str, json: &str) -> Result<String, String> {
        let mut types = ServiceDescription::new("", "");
        types.types = serde_json::from_str(TYPES).expect("valid definitions");
        let mut value = serde_json::from_str(json).expect("valid JSON");
        prepare_request(&mut value, &Type::Named(ty.to_owned()), &types).map(|()| format!("{value:?}"))
    }

    #[test]
    fn converts_data_inside_tagged_enums_and_flattened_fields() -> Result<(), String> {
        for (ty, json) in [
            ("Event", r#"{"data": [7], "type": "Stored"}"#),
            ("Event", r#"{"type": "Stored", "bytes": [7]}"#),
            ("Change", r#"{"t": "Set", "c": [7]}"#),
            ("Logged", r#"{"type": "Stored", "id": 1, "data": [7]}"#),
        ] {
            let value = prepared(ty, json)?;
            assert!(value.contains("Binary([7])"), "{json} became {value}");
            assert_eq!(value.matches("(Text(").count(), json.matches(':').count(), "{json} became {value}");
        }
        Ok(())
    }

    #[test]
    fn refuses_unknown_fields_beside_a_tag() {
        let refused = prepared("Logged", r#"{"id": 1, "type": "Stored", "data": [], "date": []}"#);
        assert_eq!(refused, Err("`request.Stored` has no field `date`: expected `data`".to_owned()));
    }

    #[test]
    fn passes_on_a_name_beside_a_tag_that_may_be_an_alias() {
        assert!(prepared("Logged", r#"{"id": 1, "type": "Stored", "date": []}"#).is_ok());
    }

    #[test]
    fn leaves_a_newtype_that_contains_itself_unchanged() {
        assert_eq!(prepared("Endless", "1"), Ok("Unsigned(1)".to_owned()));
    }
}
