//! Decodes values from JSON.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet::__fuzzing::json(data));
