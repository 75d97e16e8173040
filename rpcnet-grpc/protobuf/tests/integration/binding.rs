//! Matches hand-written files with types.

use std::fs;

use rpcnet_protobuf::{Proto, bind};
use serde_json::json;

use crate::common::{Echo, TestResult, fails, file, shop, types};

types! {
    #[serde(rename_all = "camelCase")]
    struct Order { order_id: u64, note: Option<String>, state: State }
    enum State { Open, PaidInFull }
}

const STATE: &str = "enum State { STATE_UNSPECIFIED = 0; STATE_OPEN = 1; PAID_IN_FULL = 2; }";
const ORDER: Order = Order { order_id: 7, note: None, state: State::PaidInFull };

#[test]
fn one_error_lists_all_mismatches_with_their_remedies() -> TestResult {
    let proto = Proto::parse(
        "syntax = 'proto3'; package shop;
         service ShopService { rpc Echo(M) returns (stream M); rpc CancelOrder(M) returns (M); }
         service Stock {}
         enum State { NEW = 0; OPEN = 1; }
         message M { string order_id = 1; string note = 2; State state = 3; repeated bool flags = 4; }",
    )?;
    let expected = [
        "`shop.ShopService.Echo` is server-streaming, but `Shop.echo` is unary",
        "add `cancel_order` to `Shop`, or call `.exclude(\"shop.ShopService.CancelOrder\")`",
        "the service `shop.Stock` has no trait",
        "`shop.M.order_id` is `string`, but Rust has `u64`: use `String`",
        "`shop.M.note` cannot represent the `None` of `Option<String>`: declare it `optional`",
        "`shop.State.NEW` has no partner in `State`",
        "the variant `PaidInFull` of `State` has no partner",
        "`shop.M.flags` (repeated bool) has no partner in `Order`",
        "the exclusion `shop.M.flag` names no",
    ];
    let result = bind(&proto.exclude("shop.M.flag"), &shop!(Order));
    assert_eq!(format!("{result:?}").matches("\n- ").count(), expected.len(), "{result:?}");
    fails(result, &expected);
    Ok(())
}

#[test]
fn fields_without_a_partner_need_exclusions_and_are_refused_in_requests() -> TestResult {
    let services = shop!(Order);
    let proto = file(&format!("{STATE} message M {{ uint64 order_id = 1; State state = 2; int32 coupon = 3; }}"))?;
    fails(bind(&proto, &services), &[".exclude(\"shop.M.coupon\")", ".exclude(\"shop.M.note\")"]);
    let proto = proto.exclude("shop.M.coupon").exclude("shop.M.note").exclude("shop.State.STATE_OPEN");
    let echo = Echo::new(&proto, &services)?;
    echo.check(&ORDER, json!({"orderId": "7", "state": "PAID_IN_FULL"}))?;
    assert_eq!(echo.write(&Order { note: Some("internal".into()), ..ORDER })?, echo.write(&ORDER)?);
    assert_eq!(echo.read::<Order>(b"\x08\x07\x10\x02\x18\x00")?, ORDER, "an explicit zero is unset");
    fails(echo.read_json::<Order>(json!({"coupon": 1})), &["field `coupon`", "does not support"]);
    fails(echo.read_json::<Order>(json!({"state": 1})), &["field `state`", "does not support"]);
    fails(echo.write(&Order { state: State::Open, ..ORDER }), &["lacks this variant"]);
    fails(bind(&proto.exclude("shop.M.order_id"), &services), &["requests need `orderId`", "serde(default)"]);
    Ok(())
}

#[test]
fn a_oneof_needs_an_enum() -> TestResult {
    types! {
        struct Separate { card: Option<String>, cash: Option<()> }
        struct Flat { #[serde(flatten)] payment: Payment }
        enum Payment { Card(String), Cash }
    }
    let proto = file("message M { oneof method { string card = 1; Cash cash = 2; } } message Cash { bool tip = 1; }")?;
    let proto = proto.exclude("shop.Cash.tip");
    fails(bind(&proto, &shop!(Separate)), &["the oneof `shop.M.method` holds one value"]);
    let echo = Echo::new(&proto, &shop!(Flat))?;
    echo.check(&Flat { payment: Payment::Card(String::new()) }, json!({"card": ""}))?;
    echo.check(&Flat { payment: Payment::Cash }, json!({"cash": {}}))?;
    fails(echo.read::<Flat>(b""), &["field `method`"]);
    fails(echo.read_json::<Flat>(json!({"cash": {"tip": true}})), &["field `cash.tip`"]);
    Ok(())
}

#[test]
fn proto2_has_required_fields_defaults_and_unpacked_lists() -> TestResult {
    types! { struct Old { id: i32, size: u32, name: Option<String>, list: Vec<i32>, state: State } }
    let proto = Proto::parse(
        "syntax = 'proto2'; service Shop { rpc Echo(M) returns (M); } enum State { PAID_IN_FULL = 5; OPEN = 1; }
         message M { required int32 id = 1; optional uint32 size = 2 [default = 9]; optional string name = 3;
                     repeated int32 list = 4; optional State state = 5; extensions 100; }
         extend M { optional int32 more = 100; }",
    )?;
    let services = shop!(Old);
    fails(bind(&proto, &services), &["the extension `more`"]);
    let echo = Echo::new(&proto.exclude("more"), &services)?;
    let old = Old { id: 0, size: 9, name: None, list: vec![1, 2], state: State::PaidInFull };
    assert_eq!(echo.read::<Old>(b"\x08\x00\x22\x02\x01\x02")?, old);
    assert_eq!(echo.write(&old)?, b"\x08\x00\x10\x09\x20\x01\x20\x02\x28\x05");
    fails(echo.read::<Old>(b""), &["field `id`: it must be set"]);
    Ok(())
}

#[test]
fn files_come_from_texts_folders_and_descriptor_sets() -> TestResult {
    let main = "\u{feff}syntax = 'proto3';\r\nimport 'm.proto';\r\nservice Shop { rpc Echo(M) returns (M); }\r\n";
    let files = [("shop.proto", main), ("m.proto", "syntax = 'proto3'; message M { bool value = 1; }")];
    let folder = tempfile::tempdir()?;
    files.iter().try_for_each(|(name, text)| fs::write(folder.path().join(name), text))?;
    let opened = Proto::open([folder.path().join("shop.proto")], [folder.path()])?;
    for proto in [Proto::parse_files(&files)?, Proto::from_descriptor_set(&opened.descriptor_set())?, opened] {
        assert_eq!(bind(&proto, &shop!(bool))?[0].path(), "Shop/Echo");
    }
    fails(Proto::parse(main), &["m.proto", "parse_files"]);
    fails(Proto::parse("syntax = 'proto3';\nmessage {"), &["service.proto:2:"]);
    fails(Proto::from_descriptor_set(b"syntax"), &["descriptor set"]);
    Ok(())
}

#[test]
fn a_skipped_value_needs_presence() -> TestResult {
    types! { struct Job { #[serde(default = "three", skip_serializing_if = "is_three")] retries: u32 } }
    fn three() -> u32 {
        3
    }
    fn is_three(number: &u32) -> bool {
        *number == three()
    }
    let services = shop!(Job);
    fails(bind(&file("message M { uint32 retries = 1; }")?, &services), &["`shop.M.retries` would be zero"]);
    Echo::new(&file("message M { optional uint32 retries = 1; }")?, &services)?.check(&Job { retries: 3 }, json!({}))
}

#[test]
fn a_service_does_not_take_the_trait_of_another_version() -> TestResult {
    let [first, second] = [1, 2].map(|version| format!("syntax = 'proto3'; package v{version}; service Shop {{}}"));
    let proto = Proto::parse_files(&[("1.proto", &first), ("2.proto", &second)])?;
    let named = |name| rpcnet_schema::ServiceDescription::new(name, "");
    fails(bind(&proto, &["v1.Shop"].map(named)), &["`v2.Shop` has no trait"]);
    fails(bind(&proto, &["a.Shop", "b.Shop"].map(named)), &["several traits (`a.Shop`, `b.Shop`)"]);
    bind(&proto, &["v1.Shop", "v2.Shop"].map(named))?;
    Ok(())
}
