//! Tests of the comparison of two versions of a service.

use serde::{Deserialize, Deserializer, de::DeserializeOwned};

use super::*;
use crate::{Primitive, trace::TypeTable};

/// Describes a service with one method that takes and returns a `T`.
fn service<T: DeserializeOwned>() -> ServiceDescription {
    let mut types = TypeTable::default();
    let arguments = vec![types.describe_field::<T>("value")];
    let mut service = ServiceDescription::new("", "");
    service.methods.push(MethodDescription::new("call", arguments, types.describe::<T>(), types.describe::<()>()));
    types.finish(&mut service);
    service
}

/// Checks the changes that break a request or a response on its own.
#[track_caller]
fn check<Old: DeserializeOwned, New: DeserializeOwned>(expected: &[&str]) {
    let mut changes = service::<Old>().breaking_changes(&service::<New>());
    changes.retain(|change| !change.ends_with(RESET));
    assert_eq!(changes, expected);
}

const RESET: &str = "is new, so existing clients reset it when they send the value back";

#[derive(Deserialize)]
#[allow(dead_code)]
struct Old {
    id: u32,
    note: Option<String>,
    next: Vec<Old>,
    kind: OldKind,
}

#[derive(Deserialize)]
#[allow(dead_code)]
enum OldKind {
    A,
    B(u8),
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Compatible {
    id: Id,
    note: Option<String>,
    next: Vec<Compatible>,
    kind: OldKind,
    added: Option<u8>,
    #[serde(default)]
    priority: u8,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Id(u32);

#[derive(Deserialize)]
#[allow(dead_code)]
struct Breaking {
    id: String,
    next: Vec<Breaking>,
    kind: NewKind,
    added: u8,
}

#[derive(Deserialize)]
#[allow(dead_code)]
enum NewKind {
    A,
    C,
}

#[test]
fn optional_fields_can_be_added_and_types_renamed() {
    check::<Old, Old>(&[]);
    check::<Old, Compatible>(&[]);
}

#[test]
fn new_field_is_breaking_only_if_old_clients_receive_it_and_send_it_back() {
    let (old, new) = (service::<Vec<Old>>(), service::<Vec<Compatible>>());
    let reset = |field| format!("`call response[].{field}` {RESET}");
    assert_eq!(old.breaking_changes(&new), ["added", "priority"].map(reset));
    assert_eq!(old.differences(&new), [], "calls are not refused");

    let mut receives = old.clone();
    receives.methods[0].arguments.clear();
    let mut adds_request = new.clone();
    adds_request.methods[0].arguments.clear();
    adds_request.methods.push(MethodDescription { name: "save".into(), ..new.methods[0].clone() });
    assert_eq!(receives.breaking_changes(&adds_request), [""; 0], "only new clients send the type");
}

#[test]
fn field_of_a_request_that_becomes_required_is_breaking() {
    fn some<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u8>, D::Error> {
        Option::deserialize(deserializer)
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Query {
        #[serde(default)]
        limit: u8,
        page: Option<u8>,
        start: Option<u8>,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewQuery {
        limit: u8,
        #[serde(deserialize_with = "some")]
        page: Option<u8>,
        start: u8,
    }
    let (old, new) = (service::<Query>(), service::<NewQuery>());
    let required = |field| format!("`call.value.{field}` is required, but the sender may omit it");
    assert_eq!(old.breaking_changes(&new), ["limit", "page", "start"].map(required));
    let between_peers = Vec::from_iter(old.differences(&new).into_iter().map(|difference| difference.description));
    assert_eq!(between_peers, [required("start")], "Rust writes the other fields");
}

#[test]
fn reports_changes_that_either_side_cannot_decode() {
    check::<Old, Breaking>(&[
        "`call.value.id`: sent as `u32`, but the receiver expects `String`",
        "`call.value.kind`: the receiver does not know the variant `B`",
        "`call.value.added` is required, but not sent",
        "`call response.id`: sent as `String`, but the receiver expects `u32`",
        "`call response.kind`: the receiver does not know the variant `C`",
    ]);
}

fn field(name: &str, ty: Type) -> Field {
    let name = name.to_owned();
    let aliases = Vec::new();
    Field { optional: true, aliases, ..Field::new(&name, ty) }
}

#[test]
fn zoned_time_of_jiff_may_change_its_name() {
    let with_text = |name: &str| {
        let mut service = service::<()>();
        service.methods[0].arguments = vec![field("value", Type::Text(name.to_owned()))];
        service
    };
    let old = with_text("Zoned");
    let new = with_text("ZonedDateTime");
    assert_eq!(old.breaking_changes(&new), [""; 0]);
    assert_eq!(old.uncertain_changes(&new), [""; 0]);
    assert_eq!(new.uncertain_changes(&old), [""; 0]);
    assert_eq!(old.uncertain_changes(&with_text("ZonedDateTime (custom format)")).len(), 1);
}

#[test]
fn limits_the_time_and_depth_of_comparisons_with_hostile_descriptions() {
    let named = |name: &str| Type::Named(name.to_owned());
    let newtype = |name: &str| TypeDefinition::Struct(Fields::Newtype(named(name)));
    // A newtype that contains itself, and types that are nested more deeply than the stack allows.
    let mut hostile = service::<Endless>();
    hostile.types = (0..50_000)
        .map(|level| {
            let next = field("next", named(&format!("T{}", level + 1)));
            (format!("T{level}"), TypeDefinition::Struct(Fields::Named(vec![next])))
        })
        .collect();
    hostile.types.insert("Itself".into(), newtype("Itself"));
    hostile.methods[0].arguments = vec![field("value", named("T0")), field("itself", named("Itself"))];
    let server = service::<Endless>();
    assert_eq!(hostile.differences(&server), []);
    hostile.methods = vec![hostile.methods[0].clone(); 50_000];
    assert_eq!(hostile.differences(&server), []);
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct WithNote {
    note: Option<String>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct WithRemark {
    remark: Option<String>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct WithPriority {
    priority: Option<u8>,
}

#[test]
fn reports_a_field_that_may_have_been_renamed() {
    check::<WithNote, WithPriority>(&[]);
    let old = service::<WithNote>();
    let new = service::<WithRemark>();
    let differences = old.differences(&new);
    let [request, response] = &*differences else { panic!("{differences:?}") };
    assert_eq!([request.effect, response.effect], [Effect::AllCalls; 2]);
    for Difference { summary, .. } in [request, response] {
        assert!(summary.contains(".note` would be lost"), "{summary}");
        assert!(!summary.contains("remark"), "a name that the client has not sent: {summary}");
    }
}

#[test]
fn calls_are_prevented_if_the_response_can_never_be_decoded() {
    // `String` and an enum without data have the same encoding, as have arrays and tuples.
    check_calls_are_possible::<String, NewKind>();
    check_calls_are_possible::<(f64, f64), [f64; 2]>();
    check_calls_are_possible::<(), Option<u8>>();
    // The server refuses a request that it can't decode. If only the client can't decode the response, the handler
    // would run first, so the client must not make the call.
    let differences = service::<u8>().differences(&service::<String>());
    let effects: Vec<_> = differences.iter().map(|difference| difference.effect).collect();
    assert_eq!(effects, [Effect::SomeCalls, Effect::AllCalls]);
}

#[track_caller]
fn check_calls_are_possible<A: DeserializeOwned, B: DeserializeOwned>() {
    let a = service::<A>();
    let b = service::<B>();
    for differences in [a.differences(&b), b.differences(&a)] {
        let prevents = differences.iter().find(|difference| difference.effect == Effect::AllCalls);
        assert_eq!(prevents, None);
    }
}

#[test]
fn limits_the_memory_for_differences() {
    let mut hostile = service::<u8>();
    let long = Type::Tuple(vec![Type::Named("x".repeat(30_000))]);
    hostile.types.insert("T".into(), TypeDefinition::Struct(Fields::Newtype(long)));
    hostile.methods[0].response = Type::Named("T".into());
    hostile.methods = vec![hostile.methods[0].clone(); 1_000];
    let differences = hostile.differences(&service::<u8>());
    let bytes: usize = differences.iter().map(|difference| difference.description.len()).sum();
    assert!(!differences.is_empty() && bytes < 100_000, "{bytes}");
}

#[test]
fn limits_the_time_to_compare_fields_with_many_aliases() {
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Order {
        id: u8,
    }
    let mut hostile = service::<Order>();
    let Some(TypeDefinition::Struct(Fields::Named(fields))) = hostile.types.get_mut("Order") else {
        unreachable!("the type is a struct")
    };
    fields[0].aliases = vec![String::new(); 10_000];
    let order = hostile.types["Order"].clone();
    let numbers = 0..300;
    hostile.types.extend(numbers.clone().map(|number| (format!("Order{number}"), order.clone())));
    let method = hostile.methods[0].clone();
    let response = |number| Type::Named(format!("Order{number}"));
    hostile.methods =
        numbers.map(|number| MethodDescription { response: response(number), ..method.clone() }).collect();
    // This difference is not found, because the comparison uses up its budget first.
    hostile.methods.push(MethodDescription { name: "missing".into(), ..hostile.methods[0].clone() });
    assert_eq!(hostile.differences(&service::<Order>()), []);
}

#[test]
fn compares_all_methods_of_a_large_service() {
    let structure = |fields| TypeDefinition::Struct(Fields::Named(fields));
    let mut old = service::<u8>();
    // All methods share a struct with 200 fields, whose types have 20 fields each.
    let numbers = (0..20).map(|number| field(&format!("number{number}"), Type::Primitive(Primitive::U64)));
    let part = structure(numbers.collect());
    let parts = (0..200).map(|number| format!("Part{number}"));
    let fields = parts.clone().map(|name| field(&name, Type::Named(name.clone())));
    old.types = parts.clone().map(|name| (name, part.clone())).collect();
    old.types.insert("Shared".into(), structure(fields.collect()));
    let shared = field("shared", Type::Named("Shared".into()));
    let method = MethodDescription { arguments: vec![shared], ..old.methods[0].clone() };
    let named = |number| MethodDescription { name: format!("call{number}"), ..method.clone() };
    old.methods = (0..100).map(named).collect();
    let mut new = old.clone();
    new.methods[99].response = Type::Primitive(Primitive::U16);
    let expected = "`call99 response`: sent as `u16`, but the receiver expects `u8`";
    assert_eq!(old.breaking_changes(&new), [expected]);
}

#[test]
fn an_incompatible_type_is_reported_for_each_method() {
    let mut old = service::<WithNote>();
    old.methods.push(MethodDescription { name: "other".into(), ..old.methods[0].clone() });
    let mut new = service::<WithRemark>();
    new.methods.push(MethodDescription { name: "other".into(), ..new.methods[0].clone() });
    let differences = old.differences(&new);
    let methods: Vec<_> = differences.iter().map(|difference| &*difference.method).collect();
    assert_eq!(methods, ["call", "call", "other", "other"]);
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Endless {
    next: Option<Box<Endless>>,
}

#[test]
fn compares_primitive_types_by_their_ranges_of_values() {
    // Request types may become wider, and response types narrower. A type that a method uses for both can't change
    // in either direction.
    check::<u8, u16>(&["`call response`: sent as `u16`, but the receiver expects `u8`"]);
    check::<u16, i16>(&[
        "`call.value`: sent as `u16`, but the receiver expects `i16`",
        "`call response`: sent as `i16`, but the receiver expects `u16`",
    ]);
    check::<u8, Option<u8>>(&["`call response` is required, but the sender may omit it"]);
    check::<bytes::Bytes, Vec<u8>>(&[]);
}

#[test]
fn detects_optional_fields_even_if_another_field_rejects_all_sample_values() {
    #[derive(Deserialize)]
    #[serde(tag = "type")]
    #[allow(dead_code)]
    enum Tagged {
        A { count: u8 },
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Event {
        kind: Tagged,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    #[serde(rename = "Event")]
    struct NewEvent {
        kind: Tagged,
        note: Option<String>,
    }
    check::<Event, NewEvent>(&[]);
    check::<NewEvent, Event>(&[]);
}

#[test]
fn an_option_with_its_own_deserialize_function_is_required() {
    fn some<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u8>, D::Error> {
        Option::deserialize(deserializer)
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Order {
        id: u8,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewOrder {
        id: u8,
        #[serde(deserialize_with = "some")]
        priority: Option<u8>,
        #[serde(default, deserialize_with = "some")]
        discount: Option<u8>,
    }
    check::<Order, NewOrder>(&["`call.value.priority` is required, but not sent"]);
}

#[test]
fn reports_fields_that_the_receiver_refuses_as_unknown() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)]
    struct Order {
        id: u8,
        kind: Kind,
    }
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code)]
    enum Kind {
        A { count: u8 },
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewOrder {
        id: u8,
        kind: NewKind,
        note: Option<String>,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    enum NewKind {
        A {
            count: u8,
            #[serde(default)]
            tags: Vec<String>,
        },
    }
    check::<Order, Order>(&[]);
    check::<Order, NewOrder>(&[
        "`call response`: the receiver refuses the unknown field `note`",
        "`call response.kind.A`: the receiver refuses the unknown field `tags`",
    ]);
    check::<NewOrder, Order>(&[
        "`call.value`: the receiver refuses the unknown field `note`",
        "`call.value.kind.A`: the receiver refuses the unknown field `tags`",
    ]);
    let differences = service::<Order>().differences(&service::<NewOrder>());
    for Difference { summary, effect, .. } in differences {
        assert_eq!(effect, Effect::SomeCalls, "the server may omit the field");
        assert!(
            !summary.contains("note") && !summary.contains("tags"),
            "a name that the client has not sent: {summary}"
        );
    }
}

#[test]
fn fields_of_nested_structs_do_not_affect_outer_ones() {
    #[derive(Deserialize)]
    #[serde(tag = "type")]
    #[allow(dead_code)]
    enum Kind {
        A { count: u8 },
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Customer {
        note: String,
        #[serde(flatten)]
        more: std::collections::BTreeMap<String, String>,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Product {
        title: String,
        kind: Kind,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewProduct {
        #[serde(alias = "name")]
        title: String,
        kind: Kind,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Order {
        customer: Customer,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewOrder {
        customer: Customer,
        note: Option<String>,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Item {
        product: Product,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewItem {
        product: NewProduct,
    }
    check::<Order, NewOrder>(&[]);
    check_calls_are_possible::<Item, NewItem>();
}

#[test]
fn reports_two_fields_that_are_one_for_the_receiver() {
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Order {
        note: String,
        remark: String,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewOrder {
        #[serde(alias = "note")]
        remark: String,
    }
    check::<Order, NewOrder>(&[
        "`call.value`: `note` and `remark` are the same field for the receiver",
        "`call response.note` is required, but not sent",
    ]);
    let differences = service::<NewOrder>().differences(&service::<Order>());
    let duplicate = differences.iter().find(|difference| difference.description.contains("are the same field"));
    let duplicate = duplicate.expect("the client cannot decode responses");
    assert_eq!(duplicate.effect, Effect::AllCalls);
    assert!(!duplicate.summary.contains("note"), "a name that the client has not sent: {}", duplicate.summary);
}

#[test]
fn an_optional_field_can_replace_one_of_another_type() {
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Address {
        street: String,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Payment {
        amount: u32,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Order {
        address: Option<Address>,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    #[serde(rename = "Order")]
    struct NewOrder {
        payment: Option<Payment>,
    }
    check::<Order, NewOrder>(&[]);
}

#[test]
fn calls_are_possible_if_a_new_field_may_have_a_default() {
    #[derive(Deserialize)]
    #[serde(tag = "type")]
    #[allow(dead_code)]
    enum Kind {
        A { count: u8 },
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Order {
        kind: Kind,
    }
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct NewOrder {
        kind: Kind,
        #[serde(default)]
        tags: Vec<String>,
    }
    check_calls_are_possible::<Order, NewOrder>();
    check::<Order, NewOrder>(&[]);
    let expected = "`call.value.tags` is not sent, and it is unknown whether it has a default";
    let hidden = |place| format!("`{place}.kind.A` is not described in both versions, so its changes cannot be judged");
    let uncertain = service::<Order>().uncertain_changes(&service::<NewOrder>());
    assert_eq!(uncertain, [hidden("call.value"), expected.to_owned(), hidden("call response")]);
}

/// Returns a service with many methods, whose response is a chain of types that ends with `last`.
fn chain(last: Primitive) -> ServiceDescription {
    const LENGTH: usize = 2_000;
    let mut chain = service::<u8>();
    for level in 0..=LENGTH {
        let ty = if level == LENGTH { Type::Primitive(last) } else { Type::Named(format!("T{}", level + 1)) };
        chain.types.insert(format!("T{level}"), TypeDefinition::Struct(Fields::Named(vec![field("next", ty)])));
    }
    let method = MethodDescription { response: Type::Named("T0".into()), ..chain.methods[0].clone() };
    chain.methods =
        (0..LENGTH).map(|number| MethodDescription { name: format!("m{number}"), ..method.clone() }).collect();
    chain
}

#[test]
fn finds_changes_at_any_depth_and_says_that_the_list_is_cut() {
    let changes = chain(Primitive::U8).breaking_changes(&chain(Primitive::Str));
    assert!(changes[0].starts_with("`m0 response.(…).next.next"), "{}", changes[0]);
    assert!(changes[0].ends_with("sent as `String`, but the receiver expects `u8`"), "{}", changes[0]);
    assert_eq!(changes[100..], ["there are more changes: only the first 100 are listed"]);
}

#[test]
fn compares_linked_types_once_for_all_methods() {
    let service = chain(Primitive::U8);
    let budget = usize::MAX;
    let spent = budget - service.differences_within(budget, super::Doubts::All, &service.clone()).budget;
    assert!(spent < 1_000 * (service.types.len() + service.methods.len()), "{spent}");
}

#[test]
fn compares_newtypes_that_contain_themselves() {
    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Tree<T>(Vec<(Tree<T>, Tree<T>, T)>);
    check::<Tree<u8>, Tree<u16>>(&["`call response[].2`: sent as `u16`, but the receiver expects `u8`"]);
}

#[test]
fn change_in_a_known_variant_of_a_partly_described_enum_is_visible() {
    #[derive(Deserialize)]
    #[allow(dead_code)]
    enum Event {
        Created(Id),
    }
    let mut old = service::<Event>();
    let Some(TypeDefinition::Enum { variants, .. }) = old.types.get_mut("Event") else { panic!("{old}") };
    let mut hidden = variants[0].clone();
    hidden.name = crate::OTHER_VARIANTS.into();
    hidden.fields = Fields::Opaque;
    variants.push(hidden);
    assert_eq!(old.visible_uncertain_changes(&old), [""; 0]);

    let mut new = old.clone();
    new.types.insert("Id".into(), TypeDefinition::Struct(Fields::Newtype(Type::Binary)));
    assert_ne!(old.visible_uncertain_changes(&new), [""; 0]);
}
