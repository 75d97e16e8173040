//! Runs the tests of generated and imported source on the files of 0e9b6484.

#[path = "generated.rs"]
mod generated;
#[path = "import.rs"]
mod import;
#[rustfmt::skip]
#[path = "../0e9b6484/import/api.rs"]
mod imported;
#[path = "../0e9b6484/gen/lamp/mod.rs"]
mod lamp;

use rpcnet_grpc::Message;

use self::imported::shop::v1::order::Line;
use crate::TestResult;

#[test]
fn imported_messages_encode_and_decode_as_protobuf() -> TestResult {
    let (line, bytes) = (Line { sku: "b".into(), amount: 2 }, b"\x0a\x01b\x10\x02".as_slice());
    assert_eq!(line.encode_to_vec()?, bytes);
    assert_eq!(Line::decode(bytes)?, line);
    Ok(())
}
