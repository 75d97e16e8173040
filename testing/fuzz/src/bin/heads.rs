//! Decodes the heads of requests and responses.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet::__fuzzing::heads(data));
