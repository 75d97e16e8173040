//! Sends requests to the HTTP gateway.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    rpcnet_http::__fuzzing::requests(data);
});
