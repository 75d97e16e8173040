//! Streams, resumption and errors.

use rpcnet_protobuf::{Format, Proto, bind};
use serde_json::{Value, json};

use crate::common::{BYTES_MAX, Echo, TestResult, fails, file, pack, record, shop, types, unpack};

#[test]
fn only_the_first_message_of_a_stream_has_the_arguments() -> TestResult {
    let mut services = shop!(String);
    services[0].methods[0].requests = Some(rpcnet_schema::Type::Binary);
    let by_hand = "syntax = 'proto3'; service Shop { rpc Echo(stream M) returns (R); } message R { string id = 1; }
                   message M { oneof part { string value = 1; bytes chunk = 2; } }";
    fails(bind(&Proto::parse(&by_hand.replace("stream M", "stream R"))?, &services), &["make it a oneof"]);
    let by_hand = Echo::new(&Proto::parse(by_hand)?, &services)?;
    for (echo, first) in [(Echo::generated(&services)?, record(1, &record(1, b"a"))), (by_hand, record(1, b"a"))] {
        let item = |message: &[u8]| echo.method.request_item(message, Format::Binary, BYTES_MAX);
        assert!(echo.method.starts_with_arguments());
        assert_eq!(echo.read::<String>(&first)?, "a");
        assert_eq!(item(&record(2, b"b"))?, b"\xc4\x01b");
        fails(echo.read::<String>(&record(2, b"b")), &["must have the arguments"]);
        fails(item(&first), &["only the first message"]);
        fails(item(b""), &["must be set"]);
    }
    services[0].methods[0].arguments.clear();
    let method = Echo::generated(&services)?.method;
    assert!(!method.starts_with_arguments());
    assert_eq!(unpack::<Value>(&method.no_arguments()), json!({}));
    Ok(())
}

#[test]
fn a_stream_resumes_at_a_count_or_a_cursor() -> TestResult {
    types! { #[serde(rename_all = "camelCase")] struct Event { event_id: u8 } }
    let mut services = shop!(Event);
    let (arguments, item) = (pack(&json!({"filter": [1], "from": 127})), pack(&Event { event_id: 9 }));
    assert_eq!(Echo::generated(&services)?.method.next_arguments(&arguments, &item), None);
    for (cursor, next) in [(None, 128), (Some("event_id".to_owned()), 9)] {
        services[0].methods[0].resume = Some("from".into());
        services[0].methods[0].cursor = cursor;
        let advanced = Echo::generated(&services)?.method.next_arguments(&arguments, &item).ok_or("no position")?;
        assert_eq!(unpack::<Value>(&advanced), json!({"filter": [1], "from": next}));
    }
    Ok(())
}

#[test]
fn errors_choose_their_code_message_and_detail() -> TestResult {
    types! { enum Failure { Closed, Missing(String), Status { grpc_code: u8, message: String } } }
    let mut services = shop!(Failure);
    let plain = Echo::generated(&services)?.method.error(&pack(&"no stock"));
    assert_eq!((plain.code, &*plain.message, plain.detail), (None, "no stock", None));

    services[0].methods[0].error = services[0].methods[0].response.clone();
    let echo = Echo::generated(&services)?;
    let status = |grpc_code| Failure::Status { grpc_code, message: "gone".into() };
    for (error, code, message) in [
        (Failure::Closed, None, "Closed"),
        (Failure::Missing("tea".into()), None, "Missing: tea"),
        (status(5), Some(5), "gone"),
        (status(0), None, "gone"),
    ] {
        let typed = echo.method.error(&pack(&error));
        let (name, detail) = typed.detail.ok_or("no detail")?;
        assert_eq!((typed.code, &*typed.message, &*name), (code, message, "shop.v1.Failure"));
        assert_eq!(echo.read::<Failure>(&record(1, &detail))?, error);
    }
    assert!(echo.method.error(&pack(&"Newer")).message.starts_with("Newer (without its detail"));
    Ok(())
}

#[test]
fn a_hand_written_detail_has_the_name_of_the_error() -> TestResult {
    types! { struct M { left: u32 } }
    let mut services = shop!(M);
    services[0].methods[0].error = services[0].methods[0].response.clone();
    let method = Echo::new(&file("message M { uint32 left = 1; }")?, &services)?.method;
    assert_eq!(method.error(&pack(&M { left: 2 })).detail, Some(("shop.M".into(), b"\x08\x02".into())));
    Ok(())
}
