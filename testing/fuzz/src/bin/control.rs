//! Decodes small frames: hello, go-away, cancel, lane, credit, slots, outlook and login.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet::__fuzzing::control(data));
