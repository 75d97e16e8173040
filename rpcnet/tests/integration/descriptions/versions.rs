//! Compares versions of types that derive `JsonSchema`, and shows what earlier versions of rpcnet read.

use std::collections::BTreeMap;

use rpcnet::reflection::ServiceDescription;
use serde_json::{Value, json};

use super::{derived::derived, described};

macro_rules! order {
    ($($derive:path)?) => {
        #[derive(serde::Serialize, serde::Deserialize, $($derive)?)]
        pub(super) struct Order { state: State, open: Open, id: Id, labelled: Labelled, count: Option<Option<u8>> }
        #[derive(serde::Serialize, serde::Deserialize, $($derive)?)]
        #[serde(tag = "type")]
        enum State { Paid { cents: u32 }, Refunded }
        #[derive(serde::Serialize, serde::Deserialize, $($derive)?)]
        #[serde(tag = "type")]
        enum Open { Paid { cents: u32 }, #[serde(other)] Unknown }
        #[derive(serde::Serialize, serde::Deserialize, $($derive)?)]
        #[serde(untagged)]
        enum Id { Number(u64), Text(String) }
        #[derive(serde::Serialize, serde::Deserialize, $($derive)?)]
        struct Labelled { name: String, #[serde(flatten)] labels: std::collections::BTreeMap<String, String> }
    };
}

mod plain {
    order!();
}

mod with_schema {
    order!(schemars::JsonSchema);
}

#[test]
fn adding_or_removing_the_derive_is_compatible() {
    let (plain, derived) = (described!(plain::Order), described!(with_schema::Order));
    assert_eq!((plain.warnings().len(), derived.warnings().len()), (5, 0));
    assert_eq!(plain.breaking_changes(&derived), [""; 0]);
    assert_eq!(plain.visible_uncertain_changes(&derived), [""; 0], "the lock's test passes");
    assert_eq!(derived.breaking_changes(&plain), [""; 0]);
}

#[test]
fn earlier_versions_read_opaque_substitutes() -> Result<(), serde_json::Error> {
    let service = described!(with_schema::Order);
    let mut encoded = serde_json::to_value(&service)?;
    assert_eq!(serde_json::from_value::<ServiceDescription>(encoded.clone())?, service);

    encoded["complete_types"] = json!({});
    let text = encoded.to_string();
    assert!(!text.contains("untagged") && !text.contains("flattened"), "{text}");
    let earlier: ServiceDescription = serde_json::from_value(encoded)?;
    assert_eq!(earlier.warnings().len(), 3);
    assert_eq!(described!(plain::Order).breaking_changes(&earlier), [""; 0]);
    Ok(())
}

/// Returns the breaking changes between two versions of a type `T`.
macro_rules! changes {
    ({$($old:item)*} {$($new:item)*}) => {{
        let old = { derived! { $($old)* } described!(T) };
        let new = { derived! { $($new)* } described!(T) };
        old.breaking_changes(&new)
    }};
}

#[test]
fn compares_the_fields_beside_a_tag() {
    let decodable = changes!(
        { #[serde(tag = "t")] enum T { A, B { x: u8 }, #[serde(other)] Unknown } }
        {
            #[serde(tag = "t")] enum T { A { note: Option<u8> }, B(X), C { y: u8 }, #[serde(other)] Unknown }
            struct X { x: u8 }
        }
    );
    assert_eq!(
        decodable,
        ["`swap response.A.note` is new, so existing clients reset it when they send the value back"]
    );
    let added = changes!({ #[serde(tag = "t")] enum T { A } } { #[serde(tag = "t")] enum T { A { x: u8 } } });
    assert_eq!(added, ["`swap.value.A.x` is required, but not sent"]);
}

#[test]
fn untagged_variants_can_be_renamed_but_not_removed() {
    let changes = changes!({ #[serde(untagged)] enum T { A(u8), B(String) } } { #[serde(untagged)] enum T { C(u8) } });
    assert_eq!(changes, ["`swap.value`: the receiver does not know the variant `B`"]);
}

#[test]
fn compares_flattened_fields_by_their_kind() {
    let extended = changes!(
        { struct T { a: u8 } }
        { struct T { a: u8, #[serde(flatten)] rest: BTreeMap<String, u8> } }
    );
    assert_eq!(extended, [""; 0]);
    let captured = changes!(
        { struct T { a: u8, b: Option<bool> } }
        { struct T { a: u8, #[serde(flatten)] rest: BTreeMap<String, Option<u8>> } }
    );
    assert_eq!(captured, ["`swap.value[]`: sent as `bool`, but the receiver expects `u8`"]);
    let required = changes!({ struct T { a: u8 } } { struct T { a: u8, #[serde(flatten)] e: E } enum E { B(u8) } });
    assert_eq!(required, ["`swap.value`: a flattened enum is required, but not sent"]);
}

#[test]
fn types_that_flatten_themselves_are_processed_in_finite_time() -> Result<(), serde_json::Error> {
    let service = |variant: Value| {
        let own = json!({"named": "T"});
        serde_json::from_value::<ServiceDescription>(json!({
            "name": "Store",
            "methods": [{"name": "swap", "arguments": [{"name": "value", "type": own}], "response": own, "error": own}],
            "types": {
                "T": {"enum": {"tagging": {"internal": "t"}, "variants": [{"name": "A", "fields": variant}]}},
                "S": {"struct": {"named": [
                    {"name": "t", "type": own, "flattened": true},
                    {"name": "s", "type": {"optional": {"named": "S"}}, "flattened": true, "optional": true},
                    {"name": "u", "type": {"named": "U"}, "flattened": true},
                ]}},
                "U": {"enum": {"tagging": "untagged", "variants": [
                    {"name": "A", "fields": {"newtype": {"named": "U"}}},
                ]}},
            },
        }))
    };
    let newtype = service(json!({"newtype": {"named": "S"}}))?;
    let named = service(json!({"named": [{"name": "t", "type": {"named": "T"}, "flattened": true}]}))?;
    assert_eq!(newtype.breaking_changes(&newtype), [""; 0]);
    assert_eq!(newtype.breaking_changes(&named).len(), 1);
    assert_eq!(newtype.warnings(), [""; 0]);
    assert_eq!(newtype.method("swap"), Some(newtype));
    Ok(())
}
