//! Decodes small frames: hello, go-away, cancel and lane.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet::__fuzzing::control(data));
