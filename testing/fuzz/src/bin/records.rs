//! Passes bytes to a QMux connection.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet::__fuzzing::records(data));
