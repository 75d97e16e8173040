//! Two versions of a service. Each method demonstrates one kind of change.

use serde::{Deserialize, Serialize};

/// Defines one version of the service. Methods in `requests` return their arguments as JSON. Methods in `responses`
/// return the given result.
macro_rules! version {
    (
        $version:ident
        types { $($types:item)* }
        requests { $($(#[$option:meta])* fn $method:ident($($argument:ident: $ty:ty),*);)* }
        responses { $(fn $responding:ident() -> Result<$response:ty, $error:ty> { $value:expr })* }
    ) => {
        pub(crate) mod $version {
            use super::*;

            $(#[derive(Clone, Debug, Serialize, Deserialize)] $types)*

            #[rpcnet::service]
            pub(crate) trait Shop {
                $($(#[$option])* async fn $method(&self, $($argument: $ty),*) -> Result<String, String>;)*
                $(async fn $responding(&self) -> Result<$response, $error>;)*
            }

            impl Shop for Handler {
                $(async fn $method(&self, $($argument: $ty),*) -> Result<String, String> {
                    Ok(json(&($($argument,)*)))
                })*
                $(async fn $responding(&self) -> Result<$response, $error> {
                    $value
                })*
            }
        }
    };
}

version! {
    old
    types {
        pub(crate) struct Order { pub(crate) id: u32 }
        pub(crate) struct OptionAdded { pub(crate) id: u32 }
        pub(crate) struct Receipt { pub(crate) id: u32 }
        pub(crate) struct Record { pub(crate) id: u32 }
        pub(crate) struct DefaultRemoved { #[serde(default)] pub(crate) count: u8 }
        pub(crate) struct DefaultAdded { pub(crate) id: u32 }
        pub(crate) struct RequiredAdded { pub(crate) id: u32 }
        pub(crate) struct RequiredRenamed { pub(crate) id: u32 }
        pub(crate) struct OptionRenamed { pub(crate) note: Option<String> }
        pub(crate) struct DefaultRenamed { #[serde(default)] pub(crate) count: u8 }
        pub(crate) struct RenamedInCode { pub(crate) id: u32 }
        pub(crate) struct RenamedWithAlias { pub(crate) id: u32 }
        pub(crate) struct Retyped { pub(crate) id: u32 }
        pub(crate) struct OptionReplaced { pub(crate) note: Option<String> }
        pub(crate) enum VariantAdded { A }
        pub(crate) enum VariantRenamed { A, B }
        pub(crate) enum DataAdded { A, B }
        pub(crate) enum FieldOfVariantAdded { A { id: u32 } }
        pub(crate) enum WithOther { A, #[serde(other)] Unknown }
        pub(crate) enum Failure { Closed }
    }
    requests {
        fn add_option(id: u32);
        fn add_required(id: u32);
        fn rename_required(id: u32);
        fn rename_option(id: u32, note: Option<String>);
        fn require_option(note: Option<String>);
        fn widen(id: u32);
        fn retype(id: u32);
        fn round(id: u64);
        fn reorder(id: u32, name: String);
        fn wrap(id: u32);
        fn rename_type(order: Order);
        fn add_option_field(order: OptionAdded);
        fn save(record: Record);
        fn remove_default(order: DefaultRemoved);
        fn add_default_field(order: DefaultAdded);
        fn add_required_field(order: RequiredAdded);
        fn rename_required_field(order: RequiredRenamed);
        fn rename_option_field(order: OptionRenamed);
        fn rename_default_field(order: DefaultRenamed);
        fn rename_field_in_code(order: RenamedInCode);
        fn rename_field_with_alias(order: RenamedWithAlias);
        fn retype_field(order: Retyped);
        fn replace_option_field(order: OptionReplaced);
        fn add_variant(kind: VariantAdded);
        fn add_variant_with_other(kind: WithOther);
        fn rename_variant(kind: VariantRenamed);
        fn add_data(kind: DataAdded);
        fn add_field_to_variant(kind: FieldOfVariantAdded);
        #[rpc(idempotent)] fn end_idempotence(id: u32);
        fn rename_method(id: u32);
        fn rename_method_in_code(id: u32);
    }
    responses {
        fn respond_with_more() -> Result<Receipt, String> { Ok(Receipt { id: 1 }) }
        fn load() -> Result<Record, String> { Ok(Record { id: 1 }) }
        fn respond_with_required() -> Result<RequiredAdded, String> { Ok(RequiredAdded { id: 1 }) }
        fn respond_with_renamed() -> Result<OptionRenamed, String> { Ok(OptionRenamed { note: Some("x".into()) }) }
        fn respond_with_other_type() -> Result<u32, String> { Ok(1) }
        fn fail_differently() -> Result<u32, Failure> { Err(Failure::Closed) }
    }
}

version! {
    new
    types {
        pub(crate) struct Purchase { pub(crate) id: u32 }
        pub(crate) struct OptionAdded { pub(crate) id: u32, pub(crate) note: Option<String> }
        pub(crate) struct Receipt { pub(crate) id: u32, pub(crate) note: Option<String> }
        pub(crate) struct Record { pub(crate) id: u32, pub(crate) note: Option<String> }
        pub(crate) struct DefaultRemoved { pub(crate) count: u8 }
        pub(crate) struct DefaultAdded { pub(crate) id: u32, #[serde(default)] pub(crate) count: u8 }
        pub(crate) struct RequiredAdded { pub(crate) id: u32, pub(crate) count: u8 }
        pub(crate) struct RequiredRenamed { pub(crate) number: u32 }
        pub(crate) struct OptionRenamed { pub(crate) remark: Option<String> }
        pub(crate) struct DefaultRenamed { #[serde(default)] pub(crate) amount: u8 }
        pub(crate) struct RenamedInCode { #[serde(rename = "id")] pub(crate) number: u32 }
        pub(crate) struct RenamedWithAlias { #[serde(alias = "id")] pub(crate) number: u32 }
        pub(crate) struct Retyped { pub(crate) id: String }
        pub(crate) struct OptionReplaced { pub(crate) express: Option<bool> }
        pub(crate) enum VariantAdded { A, B }
        pub(crate) enum VariantRenamed { A, C }
        pub(crate) enum DataAdded { A, B(u8) }
        pub(crate) enum FieldOfVariantAdded { A { id: u32, note: Option<String> } }
        pub(crate) enum WithOther { A, B(u8), #[serde(other)] Unknown }
        pub(crate) enum Failure { Closed, Full }
    }
    requests {
        fn add_option(id: u32, note: Option<String>);
        fn add_required(id: u32, count: u8);
        fn rename_required(number: u32);
        fn rename_option(id: u32, remark: Option<String>);
        fn require_option(note: String);
        fn widen(id: u64);
        fn retype(id: String);
        fn round(id: f64);
        fn reorder(name: String, id: u32);
        fn wrap(id: Id);
        fn rename_type(order: Purchase);
        fn add_option_field(order: OptionAdded);
        fn save(record: Record);
        fn remove_default(order: DefaultRemoved);
        fn add_default_field(order: DefaultAdded);
        fn add_required_field(order: RequiredAdded);
        fn rename_required_field(order: RequiredRenamed);
        fn rename_option_field(order: OptionRenamed);
        fn rename_default_field(order: DefaultRenamed);
        fn rename_field_in_code(order: RenamedInCode);
        fn rename_field_with_alias(order: RenamedWithAlias);
        fn retype_field(order: Retyped);
        fn replace_option_field(order: OptionReplaced);
        fn add_variant(kind: VariantAdded);
        fn add_variant_with_other(kind: WithOther);
        fn rename_variant(kind: VariantRenamed);
        fn add_data(kind: DataAdded);
        fn add_field_to_variant(kind: FieldOfVariantAdded);
        fn end_idempotence(id: u32);
        fn add_method(id: u32);
        fn rename_method_to_this(id: u32);
        #[rpc(rename = "rename_method_in_code")] fn renamed_in_code(id: u32);
    }
    responses {
        fn respond_with_more() -> Result<Receipt, String> { Ok(Receipt { id: 1, note: Some("x".into()) }) }
        fn load() -> Result<Record, String> { Ok(Record { id: 1, note: Some("x".into()) }) }
        fn respond_with_required() -> Result<RequiredAdded, String> { Ok(RequiredAdded { id: 1, count: 2 }) }
        fn respond_with_renamed() -> Result<OptionRenamed, String> { Ok(OptionRenamed { remark: Some("x".into()) }) }
        fn respond_with_other_type() -> Result<String, String> { Ok("1".into()) }
        fn fail_differently() -> Result<u32, Failure> { Err(Failure::Full) }
    }
}

/// The handler of both versions.
#[derive(Clone)]
pub(crate) struct Handler;

/// A newtype, which is encoded like its field.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Id(pub(crate) u32);

/// Two versions of a service with one method. It returns a single value in one version, and a stream in the other.
pub(crate) mod shape {
    use rpcnet::{prelude::*, stream};

    pub(crate) mod old {
        #[rpcnet::service]
        pub(crate) trait Feed {
            async fn news(&self) -> Result<u32, String>;
        }
    }

    pub(crate) mod new {
        use super::*;

        #[rpcnet::service]
        pub(crate) trait Feed {
            async fn news(&self) -> Result<impl Stream<Item = Result<u32, String>>, String>;
        }
    }

    impl old::Feed for super::Handler {
        async fn news(&self) -> Result<u32, String> {
            Ok(1)
        }
    }

    impl new::Feed for super::Handler {
        async fn news(&self) -> Result<impl Stream<Item = Result<u32, String>>, String> {
            Ok(stream::iter([Ok(1)]))
        }
    }
}

/// Formats a value as JSON.
pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a value with a JSON form")
}
