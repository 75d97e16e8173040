//! Descriptions are checked against what their types write and accept.

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime},
};

use rpcnet::reflection::{DescribedAs, Native, ServiceDescription};
use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{check, derived::derived, described};

#[test]
fn entries_that_only_the_type_knows_get_a_flattened_map() {
    derived! {
        #[serde(tag = "type")]
        enum Event { Empty, Custom(Value), Labelled { id: u8, #[serde(flatten)] rest: Value } }
    }
    let (extra, map) = ("#[serde(flatten)] extra", "Map<String, Value /* it accepts any value */>");
    let variants = format!("Empty, Custom {{ {extra}: Option<{map}> }}, Labelled {{ id: u8, {extra}: {map} }}");
    let service = described!(Event);
    check(&service, &format!(r#"#[serde(tag = "type")] enum Event {{ {variants} }}"#));
    assert_eq!(service.warnings(), [""; 0]);
}

#[test]
fn part_that_is_written_in_another_form_is_opaque() {
    #[derive(Serialize, Deserialize)]
    struct Invoice {
        #[serde(with = "rust_decimal::serde::float")]
        total: Decimal,
        #[serde(serialize_with = "as_text")]
        size: Size,
        exact: Decimal,
        count: u8,
    }
    #[derive(Debug, Serialize, Deserialize)]
    struct Size {
        width: u8,
    }
    fn as_text<S: serde::Serializer>(size: &Size, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&size.width)
    }
    let service = described!(Invoice).for_lock_file();
    let expected = "struct Invoice {
        total: Invoice.total (written differently) /* unknown */,
        size: Invoice.size (written differently) /* unknown */,
        exact: Decimal (or number),
        count: u8
    } struct Size { width: u8 }";
    check(&service, expected);
    assert!(service.types["Invoice"].data()[0].named().iter().all(|field| !field.uncertain), "{service}");
    let warnings = service.warnings();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[1].contains("`Invoice.total` is not described: it is written in another form"), "{warnings:?}");
}

mod foreign {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(super) struct Hover {
        line: u32,
        #[serde(flatten)]
        progress: Progress,
    }

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Progress {
        token: Option<u8>,
    }
}

#[test]
fn type_of_another_crate_is_described_by_a_copy() {
    #[derive(JsonSchema)]
    struct Hover {
        line: u32,
        token: Option<u8>,
    }
    let warnings = described!(foreign::Hover).warnings();
    assert!(matches!(&*warnings, [warning] if warning.contains("`rpcnet::reflection::DescribedAs`")), "{warnings:?}");
    let service = described!(DescribedAs<foreign::Hover, Hover>);
    check(&service, "struct Hover { line: u32, token: Option<u8> }");
    assert_eq!(service.warnings(), [""; 0]);
}

#[test]
fn field_that_a_copy_lacks_is_opaque() {
    #[derive(JsonSchema)]
    struct Hover {
        line: u32,
    }
    let warnings = described!(DescribedAs<foreign::Hover, Hover>).warnings();
    let expected = "`Hover.token` is not described: the type reads this field, but its JSON Schema lacks it";
    assert!(matches!(&*warnings, [warning] if warning.contains(expected)), "{warnings:?}");
}

#[test]
fn format_of_a_text_is_not_taken_from_its_name() {
    #[derive(Serialize, Deserialize)]
    struct Times {
        #[serde(with = "time::serde::rfc3339")]
        standard: time::OffsetDateTime,
        #[serde(with = "time::serde::rfc3339::option")]
        optional: Option<time::OffsetDateTime>,
        #[serde(with = "time::serde::iso8601")]
        long_year: time::OffsetDateTime,
    }
    #[derive(Serialize, Deserialize)]
    struct Mail(#[serde(with = "time::serde::rfc2822")] time::OffsetDateTime);
    let service = described!(Times);
    let natives: Vec<_> = service.types["Times"].parts().map(|ty| service.native(ty.without_options())).collect();
    assert_eq!(natives, [Some(Native::DateTime), Some(Native::DateTime), None]);
    check(&described!(Mail), "struct Mail(OffsetDateTime (custom format));");
}

#[test]
fn sets_and_integer_enums_are_described_also_beside_a_tag() {
    #[derive(serde_repr::Serialize_repr, serde_repr::Deserialize_repr, schemars::JsonSchema_repr)]
    #[repr(u16)]
    enum Status {
        Ok = 200,
        Missing = 404,
    }
    derived! {
        struct Page { status: Status, tags: BTreeSet<String>, size: u8 }
        #[serde(tag = "type")]
        enum Hiding { All(Page) }
    }
    let page = "struct Page { status: Status, tags: Set<String>, size: u8 }";
    let traced = described!(Page);
    check(&traced, &format!("{page} struct Status(u16); // One of [200, 404]."));
    assert!(traced.types["Page"].data()[0].named().iter().all(|field| !field.uncertain && !field.omitted));
    let hiding = r#"#[serde(tag = "type")] enum Hiding { All(Page) }"#;
    check(&described!(Hiding), &format!("{hiding} {page} struct Status(i64); // One of [200, 404]."));
}

/// Returns a service as a9b6a053 has locked it, whose method takes and returns a `Job` with these fields.
fn released(fields: &Value, mut types: Value) -> ServiceDescription {
    types["Job"] = json!({"struct": {"named": fields}});
    let job = json!({"named": "Job"});
    let argument = json!({"name": "value", "type": job});
    let method = json!({"name": "swap", "arguments": [argument], "response": job, "error": {"primitive": "unit"}});
    serde_json::from_value(json!({"name": "Store", "methods": [method], "types": types})).expect("a description")
}

#[test]
fn released_descriptions_stay_valid_for_unchanged_types() {
    #[derive(Serialize, Deserialize)]
    struct Job {
        timeout: Duration,
        started: SystemTime,
        tags: BTreeSet<String>,
        price: Decimal,
        count: u8,
    }
    let duration = json!({"struct": {"named": [
        {"name": "secs", "type": {"primitive": "u64"}}, {"name": "nanos", "type": {"primitive": "u32"}},
    ]}});
    let fields = json!([
        {"name": "timeout", "type": {"named": "Duration"}},
        {"name": "started", "type": {"named": "Duration"}},
        {"name": "tags", "type": {"list": {"primitive": "string"}}},
        {"name": "price", "type": {"opaque": {"name": "Decimal"}}},
        {"name": "count", "type": {"primitive": "u8"}, "uncertain": true, "omitted": true},
    ]);
    let (old, new) = (released(&fields, json!({"Duration": duration})), described!(Job).for_lock_file());
    assert_eq!(old.breaking_changes(&new), [""; 0]);
    assert!(old.is_refined_by(&new), "the lock's test passes in CI");
    // A released server finds no difference, although it takes one of the types for the other.
    let (mut old, new) = (old.without_documentation(), new.for_peers());
    assert!(new.types["SystemTime"].parts().all(|part| new.is_opaque(part)), "{new}");
    old.type_details.clear();
    assert_eq!([old.differences(&new), new.differences(&old)], [[], []]);
}

#[test]
fn released_description_of_a_decimal_as_a_string_stays_valid() {
    #[derive(Serialize, Deserialize)]
    struct Job {
        price: Decimal,
    }
    let old = released(&json!([{"name": "price", "type": {"primitive": "string"}}]), json!({}));
    assert!(old.is_refined_by(&described!(Job).for_lock_file()));
}
