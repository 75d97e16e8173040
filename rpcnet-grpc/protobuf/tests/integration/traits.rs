//! Imports only the traits, over the types of prost.

use rpcnet_protobuf::{Imported, Proto, ProtoError, TypePaths, import_traits};
use serde_json::json;

use crate::common::{Echo, TestResult, fails, file, shop, types};

/// Imports a service whose method takes the message `request`.
fn import(request: &str, paths: &[&str]) -> Result<Imported, ProtoError> {
    let service = format!(
        "syntax = 'proto3'; package shop.v1; import 'money.proto'; import 'google/protobuf/empty.proto';
         import 'google/protobuf/timestamp.proto'; import 'google/protobuf/wrappers.proto';
         message HTTPOrder {{ message Line {{}} }}
         service Shop {{ rpc Get({request}) returns (google.protobuf.Empty); }}"
    );
    let money = "syntax = 'proto3'; package acme.type; message Money {}";
    import_traits(&Proto::parse_files(&[("shop.proto", &service), ("money.proto", money)])?, &TypePaths::parse(paths)?)
}

#[test]
fn types_have_the_paths_that_prost_gives_them() -> TestResult {
    let all = ".=crate::pb";
    for (request, paths, expected) in [
        ("HTTPOrder", &["shop.v1=crate::pb"][..], "crate::pb::HttpOrder"),
        ("HTTPOrder", &[".shop=protos"], "protos::v1::HttpOrder"),
        ("HTTPOrder.Line", &[all], "crate::pb::shop::v1::http_order::Line"),
        ("HTTPOrder", &[all, "shop.v1.HTTPOrder=::own::Order"], "::own::Order"),
        ("HTTPOrder.Line", &[all, "shop.v1.HTTPOrder=::own::Order"], "::own::order::Line"),
        ("acme.type.Money", &[all], "crate::pb::acme::r#type::Money"),
        ("acme.type.Money", &[all, "acme.type=::money"], "::money::Money"),
        ("google.protobuf.Empty", &[all, "google=::apis"], "()"),
        ("google.protobuf.StringValue", &[all], "String"),
        ("google.protobuf.Timestamp", &[all], "::rpcnet_grpc::WellKnown<::prost_types::Timestamp>"),
        ("google.protobuf.Empty", &["google.protobuf=::pbjson_types"], "::pbjson_types::Empty"),
    ] {
        let source = import(request, paths)?.source;
        assert!(source.contains(&format!("request: {expected})")), "{request} with {paths:?}: {source}");
        assert!(!source.contains("pub struct"), "{source}");
    }
    Ok(())
}

#[test]
fn missing_and_invalid_paths_are_named_with_a_remedy() -> TestResult {
    fails(import("acme.type.Money", &["shop=crate::pb"]), &["money.proto:1", "--types acme.type=crate::pb"]);
    fails(import("HTTPOrder", &["shop.v=crate::pb"]), &["--types shop.v1=crate::pb"]);
    fails(TypePaths::parse(["crate::pb"]), &["shop.v1=crate::pb"]);
    fails(TypePaths::parse(["shop/v1=crate::pb"]), &["before `=`"]);
    fails(TypePaths::parse(["shop=crate::a", ".shop=crate::b"]), &["another path"]);
    for path in ["", "super::pb", "crate::", "pb); fn main("] {
        fails(TypePaths::parse([format!("shop={path}")]), &["starts with `crate`"]);
    }
    let notes = import("HTTPOrder", &[".=crate::pb", "acme=::acme", "shop.v=crate::shop"])?.notes;
    assert_eq!(notes, ["the files have no package or type `shop.v`: correct or remove its path"]);
    fails(import_traits(&Proto::parse("message M {}")?, &TypePaths::parse([".=crate"])?), &["no service"]);
    Ok(())
}

/// Declares a type that serde sees as text, like those of pbjson-types.
macro_rules! text_type {
    ($Name:ident) => {
        #[derive(Clone, Debug, PartialEq, serde::Serialize, schemars::JsonSchema)]
        #[serde(transparent)]
        struct $Name(String);

        impl<'de> serde::Deserialize<'de> for $Name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                struct Text;
                impl serde::de::Visitor<'_> for Text {
                    type Value = $Name;

                    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                        f.write_str("a text")
                    }

                    fn visit_str<E>(self, text: &str) -> Result<$Name, E> {
                        Ok($Name(text.to_owned()))
                    }
                }
                deserializer.deserialize_str(Text)
            }
        }
    };
}

text_type!(Timestamp);
text_type!(Duration);

types! {
    struct Lease { start: Option<Timestamp>, length: Option<Duration> }
}

#[test]
fn times_bind_to_types_with_the_text_of_their_json_form() -> TestResult {
    let proto = file(
        "import 'google/protobuf/timestamp.proto'; import 'google/protobuf/duration.proto';
         message M { google.protobuf.Timestamp start = 1; google.protobuf.Duration length = 2; }",
    )?;
    let echo = Echo::new(&proto, &shop!(Lease))?;
    let (start, length) = ("2024-02-29T12:00:00Z", "1.500s");
    let lease = Lease { start: Some(Timestamp(start.into())), length: Some(Duration(length.into())) };
    echo.check(&lease, json!({"start": start, "length": length}))?;
    fails(echo.write(&Lease { start: None, length: Some(Duration("soon".into())) }), &["length", "a duration"]);
    Ok(())
}
