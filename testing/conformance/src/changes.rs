//! The service `Changes`, whose client and server have different versions of each type.

/// Defines one version of the types, and the service with a method for each of them.
macro_rules! version {
    ($($types:item)*) => {
        use serde::{Deserialize, Serialize};

        $(#[derive(Clone, Debug, Serialize, Deserialize)] $types)*

        #[rpcnet::service]
        pub(crate) trait Changes {
            async fn added(&self, values: Vec<Added>) -> Result<String, String>;
            async fn removed(&self, values: Vec<Removed>) -> Result<String, String>;
            async fn required(&self, values: Vec<Required>) -> Result<String, String>;
            async fn reordered(&self, values: Vec<Reordered>) -> Result<String, String>;
            async fn aliased(&self, values: Vec<Aliased>) -> Result<String, String>;
            async fn narrowed(&self, values: Vec<Narrowed>) -> Result<String, String>;
            async fn retyped(&self, values: Vec<Retyped>) -> Result<String, String>;
            async fn strict(&self, values: Vec<Strict>) -> Result<String, String>;
            async fn flattened(&self, values: Vec<Flattened>) -> Result<String, String>;
            async fn variants(&self, values: Vec<Variants>) -> Result<String, String>;
            async fn open_variants(&self, values: Vec<OpenVariants>) -> Result<String, String>;
            async fn tagged(&self, values: Vec<Tagged>) -> Result<String, String>;
            async fn untagged(&self, values: Vec<Untagged>) -> Result<String, String>;
        }
    };
}

/// The client's version.
pub(crate) mod sent {
    version! {
        pub(crate) struct Added {
            pub(crate) id: u32,
            #[serde(skip_serializing_if = "Option::is_none")]
            pub(crate) note: Option<u8>,
        }
        pub(crate) struct Removed { pub(crate) gone: Added, pub(crate) kept: Added }
        pub(crate) struct Required { pub(crate) id: u32 }
        pub(crate) struct Reordered { pub(crate) first: u8, pub(crate) second: u8 }
        pub(crate) struct Aliased { pub(crate) id: u32 }
        pub(crate) struct Narrowed { pub(crate) id: u32 }
        pub(crate) struct Retyped { pub(crate) id: Added }
        pub(crate) struct Strict { pub(crate) id: u32, pub(crate) extra: u8 }
        pub(crate) struct Flattened { pub(crate) id: u32, pub(crate) extra: u8 }
        pub(crate) enum Variants { Known { id: u32 }, New { id: u32 } }
        pub(crate) enum OpenVariants { Known { id: u32 }, New { id: u32 } }
        #[serde(tag = "type")]
        pub(crate) enum Tagged { Point { x: u8, gone: u8 }, Empty }
        #[serde(untagged)]
        pub(crate) enum Untagged { Point { x: u8, gone: u8 }, Named { name: char } }
    }
}

/// The server's version.
pub(crate) mod received {
    version! {
        pub(crate) struct Added { id: u32, note: Option<u8>, #[serde(default)] count: u8 }
        pub(crate) struct Removed { kept: Added }
        pub(crate) struct Required { id: u32, count: u8 }
        pub(crate) struct Reordered { second: u8, first: u8 }
        pub(crate) struct Aliased { #[serde(alias = "id")] number: u32 }
        pub(crate) struct Narrowed { id: u8 }
        pub(crate) struct Retyped { id: String }
        #[serde(deny_unknown_fields)]
        pub(crate) struct Strict { id: u32 }
        pub(crate) struct Flattened { id: u32, #[serde(flatten)] rest: std::collections::BTreeMap<String, u8> }
        pub(crate) enum Variants { Known { id: u32, note: Option<u8> } }
        pub(crate) enum OpenVariants { Known { id: u32 }, #[serde(other)] Unknown }
        #[serde(tag = "type")]
        pub(crate) enum Tagged { Empty, Point { x: u8, y: Option<u8> } }
        #[serde(untagged)]
        pub(crate) enum Untagged { Named { name: char }, Point { x: u8, y: Option<u8> } }
    }

    /// Returns the `Debug` text of the values that it receives.
    pub(crate) struct Describer;

    macro_rules! describe {
        ($($method:ident $type:ident,)*) => {
            impl Changes for Describer {
                $(async fn $method(&self, values: Vec<$type>) -> Result<String, String> {
                    Ok(format!("{values:?}"))
                })*
            }
        };
    }

    describe! {
        added Added, removed Removed, required Required, reordered Reordered, aliased Aliased, narrowed Narrowed,
        retyped Retyped, strict Strict, flattened Flattened, variants Variants, open_variants OpenVariants,
        tagged Tagged, untagged Untagged,
    }
}
