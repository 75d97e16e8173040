//! Reads certificates as a peer sends them, and as settings contain them.
#![no_main]

#[path = "../../../../rpcnet/src/config/certificates/pem_layout.rs"]
mod pem_layout;

use rpcnet::{ClientConfig, Identity};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    rpcnet::__fuzzing::certificate(data);
    let Ok(text) = str::from_utf8(data) else { return };
    if pem_layout::restore(text).is_ok() {
        let _ = Identity::from_pem(data, data);
        let _ = ClientConfig::builder().with_ca_cert(data).build();
    }
});
