//! Passes datagrams between five nodes over a network that drops, alters, repeats and forges them.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet_membership::__fuzzing::envelopes(data));
