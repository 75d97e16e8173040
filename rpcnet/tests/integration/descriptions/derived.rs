//! Types that derive `JsonSchema`.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use bytes::Bytes;
use rpcnet::{
    Streaming,
    prelude::Stream,
    reflection::{Fields, OTHER_VARIANTS, ServiceDescription, TypeDefinition, describe},
    stream,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{check, described};

/// Gives each type the derives.
macro_rules! derived {
    ($($item:item)*) => {$(
        #[derive(serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        $item
    )*};
}
pub(super) use derived;

derived! {
    struct Point { x: i32, y: i32 }
}

const POINT: &str = "struct Point { x: i32, y: i32 }";

#[test]
fn variants_of_tagged_enums_have_fields() {
    derived! {
        #[serde(tag = "type")]
        enum Internal {
            Empty, At(Point), Moved { to: Point, by: Option<u8> }, Counts(BTreeMap<String, u8>), Nested(Adjacent)
        }
        #[serde(tag = "t", content = "c")]
        enum Adjacent { Empty, Unit(()), Pair(u8, bool), Sized { width: u16 } }
    }
    let adjacent = r#"#[serde(tag = "t", content = "c")]
        enum Adjacent { Empty, Unit(()), Pair(u8, bool), Sized { width: u16 } }"#;
    check(&described!(Adjacent), adjacent);
    let internal = r#"#[serde(tag = "type")] enum Internal {
        Empty,
        At(Point),
        Moved { to: Point, by: Option<u8> },
        Counts { #[serde(flatten)] extra: Map<String, u8> },
        Nested { #[serde(flatten)] value: Adjacent }
    }"#;
    let service = described!(Internal);
    check(&service, &format!("{adjacent} {internal} {POINT}"));
    assert_eq!(service.warnings(), [""; 0]);
}

#[test]
fn hidden_types_are_as_exact_as_traced_ones() {
    derived! {
        struct Leaves {
            nested: Option<Option<u32>>,
            unit: Option<()>,
            point: Option<Option<Point>>,
            data: Bytes,
            vector: Vec<u8>,
            array: [u8; 2],
            letter: char,
            size: usize,
            single: f32,
            ip: IpAddr,
            address: SocketAddr,
            small_keys: BTreeMap<i16, Vec<Option<Option<bool>>>>,
            flags: BTreeMap<bool, u8>,
            id: Id,
            maybe: Maybe,
            tuple: (u8, String),
            open: Open,
            #[serde(default, skip_serializing_if = "String::is_empty", rename(serialize = "label"))]
            name: String,
            any: serde_json::Value,
            strict: Strict,
            #[serde(skip_serializing)]
            secret: u8,
        }
        struct Id(u64);
        struct Maybe(Option<u8>);
        enum Open { Empty, #[serde(other)] Unknown }
        #[serde(deny_unknown_fields)]
        struct Strict { value: i8 }
        #[serde(tag = "type")]
        enum Hiding { All(Leaves) }
    }
    let (traced, mut hidden) = (described!(Leaves).for_lock_file(), described!(Hiding).for_lock_file());
    hidden.types.remove("Hiding");
    assert_eq!(hidden.types, traced.types, "{hidden}");
}

#[test]
fn wide_integers_keep_their_width() {
    derived! {
        #[serde(tag = "t", content = "c")]
        enum Wide { Both { signed: i128, unsigned: u128 } }
    }
    check(
        &described!(Wide),
        r#"#[serde(tag = "t", content = "c")] enum Wide { Both { signed: i128, unsigned: u128 } }"#,
    );
}

#[test]
fn untagged_enums_list_their_variants_in_order() {
    derived! {
        #[serde(untagged)]
        enum Json<T> { Nothing, Small(T), Large(u64), List(Vec<Json<T>>), Pair(bool, bool), Named { name: String } }
        #[serde(tag = "type")]
        enum Partly { At(Point), #[serde(untagged)] Text(String) }
    }
    check(
        &described!(Json<u8>),
        "#[serde(untagged)] enum Json<u8> {
            Nothing, Small(u8), Large(u64), List(Vec<Json<u8>>), Pair(bool, bool), Named { name: String }
        }",
    );
    let partly = r#"#[serde(untagged)] enum Partly { Tagged(PartlyTagged), Text(String) }
        #[serde(tag = "type")] enum PartlyTagged { At(Point) }"#;
    check(&described!(Partly), &format!("{partly} {POINT}"));
}

#[test]
fn flattened_structs_are_merged_and_other_types_marked() {
    derived! {
        struct Merged { id: u8, #[serde(flatten)] at: Point, #[serde(flatten)] rest: BTreeMap<String, u32> }
        struct Enums { #[serde(flatten)] state: State, #[serde(flatten)] kind: Option<Kind> }
        #[serde(tag = "state")]
        enum State { On { level: u8 }, Off }
        enum Kind { Plain, Sized(u8) }
        struct Optional { id: Option<u8>, #[serde(flatten)] at: Option<Position> }
        struct Position { x: u8, #[serde(default)] y: u8 }
    }
    check(&described!(Merged), "struct Merged { id: u8, x: i32, y: i32, #[serde(flatten)] extra: Map<String, u32> }");
    check(
        &described!((State, Enums)),
        r#"struct Enums { #[serde(flatten)] state: State, #[serde(flatten)] variant: Option<EnumsVariant> }
        enum EnumsVariant { Sized(u8), Plain(()) }
        #[serde(tag = "state")] enum State { On { level: u8 }, Off }"#,
    );
    check(
        &described!(Optional),
        "struct Optional { id: Option<u8>, #[serde(flatten)] group: Option<OptionalGroup> }
        struct OptionalGroup { x: u8, #[serde(default)] y: u8 }",
    );
}

#[test]
fn nested_enums_with_the_same_schema_keep_their_representation() {
    derived! {
        #[serde(untagged)]
        enum Outer { First(Inner), Second(Adjacent) }
        #[serde(tag = "t", content = "value")]
        enum Adjacent { Empty, Number(u8), Text(String) }
        #[serde(tag = "type")]
        enum Inner { Number { value: u8 }, Text { value: String } }
    }
    check(
        &described!(Outer),
        r#"#[serde(tag = "t", content = "value")] enum Adjacent { Empty, Number(u8), Text(String) }
        #[serde(tag = "type")] enum Inner { Number { value: u8 }, Text { value: String } }
        #[serde(untagged)] enum Outer { First(Inner), Second(Adjacent) }"#,
    );
}

#[test]
fn enums_with_other_list_their_real_variants() {
    derived! {
        #[serde(tag = "type")]
        enum Open { Paid { cents: u32 }, #[serde(other)] Unknown }
    }
    let service = described!(Open);
    let TypeDefinition::Enum { variants, .. } = &service.types["Open"] else { panic!("not an enum: {service}") };
    let names: Vec<_> = variants.iter().map(|variant| (&*variant.name, variant.fields == Fields::Unit)).collect();
    assert_eq!(names, [("Paid", false), ("Unknown", true), (OTHER_VARIANTS, true)]);
    assert!(!service.to_string().contains('_'), "{service}");
}

#[test]
fn aliases_of_tagged_variants_have_the_same_fields() {
    derived! {
        #[serde(tag = "type")]
        enum Payment { #[serde(alias = "Settled")] Paid { cents: u32 }, Open }
    }
    check(
        &described!(Payment),
        r#"#[serde(tag = "type")] enum Payment { Paid { cents: u32 }, Settled { cents: u32 }, Open }"#,
    );
}

#[test]
fn types_fields_and_variants_have_documentation() {
    derived! {
        /// A size.
        struct Größe {
            /// The shape.
            form: Form,
        }
        /// A shape.
        #[serde(tag = "type")]
        enum Form {
            /// Round.
            Kreis {
                /// In metres.
                radius: Länge,
            },
        }
        /// A length.
        struct Länge(f64);
    }
    check(
        &described!(Größe),
        r#"/// A shape.
        #[serde(tag = "type")] enum Form { /// Round.
            Kreis { /// In metres.
                radius: Länge } }
        /// A size.
        struct Größe { /// The shape.
            form: Form }
        /// A length.
        struct Länge(f64);"#,
    );
}

derived! {
    #[serde(tag = "type")]
    enum Request { At(Point) }
    #[serde(untagged)]
    enum Item { Number(u8) }
    #[serde(tag = "type")]
    enum Failure { Full { bytes: u64 } }
    #[serde(untagged)]
    enum Argument { Other(other::Place) }
}

mod other {
    super::derived! {
        pub(super) struct Place { name: String }
    }
}

#[derive(Serialize, Deserialize)]
struct Place {
    at: Point,
}

#[rpcnet::service]
trait Mixed {
    async fn nothing(&self) -> Result<(), ()>;
    async fn all(
        &self,
        place: Place,
        argument: Argument,
        requests: Streaming<Request>,
    ) -> Result<impl Stream<Item = Result<Item, Failure>>, Failure>;
}

impl Mixed for () {
    async fn nothing(&self) -> Result<(), ()> {
        Ok(())
    }

    async fn all(
        &self,
        _: Place,
        _: Argument,
        _: Streaming<Request>,
    ) -> Result<impl Stream<Item = Result<Item, Failure>>, Failure> {
        Ok(stream::iter([]))
    }
}

#[test]
fn each_type_of_a_method_can_have_a_schema_and_is_defined_once() {
    let service: ServiceDescription = describe::<MixedServer<()>>();
    let expected = format!(
        r#"#[serde(untagged)] enum Argument {{ Other(Place2) }}
        #[serde(tag = "type")] enum Failure {{ Full {{ bytes: u64 }} }}
        #[serde(untagged)] enum Item {{ Number(u8) }}
        struct Place {{ at: Point }}
        struct Place2 {{ name: String }}
        {POINT}
        #[serde(tag = "type")] enum Request {{ At(Point) }}"#
    );
    check(&service, &expected);
}

#[test]
fn a_schema_that_fits_no_type_stays_opaque() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Decimal {
        Number(f64),
    }
    impl JsonSchema for Decimal {
        fn schema_name() -> std::borrow::Cow<'static, str> {
            "Decimal".into()
        }

        fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
            schemars::json_schema!({"type": ["number", "string"]})
        }
    }
    assert_eq!(described!(Decimal).warnings().len(), 1);
}
