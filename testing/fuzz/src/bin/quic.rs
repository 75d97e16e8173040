//! Inspects QUIC packets, as the workarounds for s2n-quic do.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet::__fuzzing::quic(data));
