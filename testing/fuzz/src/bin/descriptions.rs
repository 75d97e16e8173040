//! Reads the descriptions of two peers, compares them, and generates code from them.
//!
//! The input is in postcard's format, in which a changed byte gives another description instead of an unknown key.
#![no_main]

/// The generators of the CLI.
#[path = "../../../../rpcnet-cli/src/generate"]
#[expect(dead_code, reason = "only the CLI prints warnings")]
mod generate {
    mod arrays;
    mod input;
    mod names;
    mod peer_schema;
    mod python;
    mod typescript;
    mod unify;

    use rpcnet_schema::{MethodDescription, ServiceDescription};

    use input::Input;

    fn method_id(service: &ServiceDescription, method: &MethodDescription) -> u64 {
        rpcnet::__internal::encoding::method_id(&format!("{}.{}", service.name, method.name))
    }

    pub(super) fn modules(services: &[ServiceDescription]) {
        if let Ok(input) = Input::new(services.to_vec()) {
            let _ = (python::generate(&input), typescript::generate(&input));
        }
    }
}

use rpcnet::__internal::encoding::{decode_message, encode_message};
use rpcnet_protobuf::Proto;
use rpcnet_schema::ServiceDescription;

/// Returns the next description as a peer would receive it.
fn receive(data: &mut &[u8]) -> Option<ServiceDescription> {
    let description: ServiceDescription;
    (description, *data) = postcard::take_from_bytes(data).ok()?;
    decode_message(&encode_message(&description).ok()?).ok()
}

fn inspect(service: &ServiceDescription) {
    let _ = (format!("{service} {:#}", service.for_peers()), service.for_lock_file(), service.warnings());
    let _ = service.differences(service);
    let services = std::slice::from_ref(service);
    generate::modules(services);
    if let Ok(text) = rpcnet_protobuf::generate(services, None, None) {
        let proto = Proto::parse(&text).expect("a generated file is valid");
        let _ = rpcnet_protobuf::bind(&proto, services);
    }
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let mut data = data;
    let Some(client) = receive(&mut data) else { return };
    match receive(&mut data) {
        None => inspect(&client),
        Some(server) => {
            let _ = (client.differences(&server), client.breaking_changes(&server), client.is_refined_by(&server));
            generate::modules(&[client, server]);
        }
    }
});
