//! Descriptions and changes that are not known to be right are reported.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicUsize, Ordering},
};

use rpcnet::reflection::{ServiceDescription, TypeDefinition, describe};
use serde::{Deserialize, Deserializer, Serializer};
use serde_json::Value;

use super::{derived::derived, described};

/// Describes a service with a method for each argument type.
macro_rules! taking {
    ($($method:ident: $Type:ty),*) => {{
        #[rpcnet::service]
        trait Store {
            $(async fn $method(&self, value: $Type) {})*
        }
        struct Handler;
        impl Store for Handler {}
        describe::<StoreServer<Handler>>()
    }};
}

#[test]
fn variant_that_is_added_to_numbers_may_renumber_the_others() {
    #[derive(serde_repr::Serialize_repr, serde_repr::Deserialize_repr)]
    #[repr(u8)]
    enum Old {
        Owner,
        Guest,
    }
    #[derive(serde_repr::Serialize_repr, serde_repr::Deserialize_repr)]
    #[repr(u8)]
    enum New {
        Owner,
        Admin,
        Guest,
    }
    let (old, new) = (taking!(invite: Option<Vec<Old>>), taking!(invite: Option<Vec<New>>));
    let doubt = "`invite.value[]`: only the receiver has the value 2, which may have renumbered the other variants";
    assert_eq!(old.visible_uncertain_changes(&new), [doubt]);
}

#[test]
fn types_that_share_a_name_are_reported() {
    mod db {
        super::derived! { pub(super) struct Config { url: String } }
    }
    mod cache {
        super::derived! { pub(super) struct Config { size: u32 } }
    }
    let old = taking!(db: db::Config, cache: cache::Config);
    let new = taking!(cache: cache::Config, db: db::Config);
    assert!(matches!(&*old.warnings(), [warning] if warning.contains("which one is `Config`")), "{:?}", old.warnings());
    assert_eq!(old.breaking_changes(&new), [""; 0]);
    let doubts = old.visible_uncertain_changes(&new);
    assert!(matches!(&*doubts, [doubt] if doubt.contains("`Config` now names another type")), "{doubts:?}");
}

mod as_text {
    use super::*;

    pub(super) fn serialize<S: Serializer>(id: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(id)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[test]
fn field_that_refuses_the_values_of_its_schema_is_reported() {
    derived! {
        #[serde(tag = "type")]
        enum Event {
            Required {
                #[serde(serialize_with = "as_text::serialize", deserialize_with = "as_text::deserialize")]
                id: u64,
            },
            Optional {
                name: String,
                #[serde(default, serialize_with = "as_text::serialize", deserialize_with = "as_text::deserialize")]
                id: u64,
            },
            Untagged { id: Id },
            Right { id: u64 },
        }
        #[serde(untagged)]
        enum Id {
            Flag(bool),
            Number(#[serde(serialize_with = "as_text::serialize", deserialize_with = "as_text::deserialize")] u64),
        }
    }
    let warnings = described!(Event).for_lock_file().warnings();
    let parts: Vec<_> = warnings.iter().filter_map(|warning| warning.split('`').nth(3)).collect();
    assert_eq!(parts, ["Event.Required", "Id.Number", "Event.Optional.id"], "{warnings:?}");
}

#[test]
fn a_tag_tells_variants_apart_from_a_catch_all() {
    derived! {
        #[serde(tag = "type")]
        enum Internal { Known { addr: std::net::IpAddr }, #[serde(untagged)] Unknown(Value) }
        #[serde(tag = "type", content = "data")]
        enum Adjacent { Known(std::net::IpAddr), #[serde(untagged)] Unknown(BTreeMap<String, Value>) }
        enum External { Known(std::net::IpAddr), #[serde(untagged)] Unknown(Value) }
    }
    let is_ambiguous = |service: ServiceDescription, name: &str| match &service.types[name] {
        TypeDefinition::Enum { variants, .. } => service.ambiguous_variants(variants).is_some(),
        other => panic!("{other:?}"),
    };
    assert!(!is_ambiguous(described!(Internal), "Internal"));
    assert!(!is_ambiguous(described!(Adjacent), "Adjacent"));
    assert!(!is_ambiguous(described!(External), "External"));
}

#[test]
fn describing_writes_each_field_a_fixed_number_of_times() {
    static WRITTEN: AtomicUsize = AtomicUsize::new(0);
    fn counted<S: Serializer>(value: &Option<u8>, serializer: S) -> Result<S::Ok, S::Error> {
        WRITTEN.fetch_add(1, Ordering::Relaxed);
        serde::Serialize::serialize(value, serializer)
    }
    macro_rules! writes_with {
        ($($field:ident)*) => {{
            derived! {
                struct Row {
                    #[serde(serialize_with = "counted")]
                    first: Option<u8>,
                    $(#[serde(skip_serializing_if = "Option::is_none")] $field: Option<String>,)*
                }
                #[serde(tag = "type")]
                enum Event {
                    Created {
                        #[serde(serialize_with = "counted")]
                        first: Option<u8>,
                        $($field: Option<String>,)*
                    },
                }
            }
            described!((Row, Event));
            WRITTEN.swap(0, Ordering::Relaxed)
        }};
    }
    assert_eq!(writes_with!(a b c d e f g h i j k l m n o p q r s t), writes_with!(a b));
}
