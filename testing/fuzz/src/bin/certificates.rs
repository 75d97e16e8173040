//! Reads certificates as a peer sends them, as settings contain them, and as `rpcnet cert` reads its CA.
#![no_main]

#[path = "../../../../rpcnet-cli/src/cert/fields.rs"]
#[expect(dead_code, reason = "only the CLI reads the plain fields")]
mod fields;
#[path = "../../../../rpcnet/src/config/certificates/pem_layout.rs"]
mod pem_layout;

use rpcnet::{ClientConfig, Identity};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    rpcnet::__fuzzing::certificate(data);
    if let Some(fields) = fields::Fields::parse(data) {
        let _ = (fields.subject(), fields.key_id(), fields.may_issue());
    }
    let Ok(text) = str::from_utf8(data) else { return };
    if pem_layout::restore(text).is_ok() {
        let _ = Identity::from_pem(data, data);
        let _ = ClientConfig::builder().with_ca_cert(data).build();
    }
});
