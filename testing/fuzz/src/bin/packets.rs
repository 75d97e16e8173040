//! Passes gossip packets to the membership state machine.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| rpcnet_membership::__fuzzing::packets(data));
