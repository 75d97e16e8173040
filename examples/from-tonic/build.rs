//! Generates tonic's client and server. It repeats `proto/echo.proto`, so that the example needs no `protoc`.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let method = |name, route| {
        let method = Method::builder().name(name).route_name(route).codec_path("tonic_prost::ProstCodec");
        method.input_type("crate::tonic_api::Message").output_type("crate::tonic_api::Message")
    };
    let service = Service::builder()
        .package("example")
        .name("Echo")
        .method(method("echo", "Echo").build())
        .method(method("split", "Split").server_streaming().build())
        .method(method("forward", "Forward").build());
    Builder::new().compile(&[service.build()]);
}
