//! Converts messages between Protobuf and MessagePack.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet_protobuf::__fuzzing::messages(data));
