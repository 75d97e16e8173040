//! Generates tonic's client for `echo.proto`.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let echo = Method::builder()
        .name("echo")
        .route_name("Echo")
        .input_type("crate::tonic_client::Message")
        .output_type("crate::tonic_client::Message")
        .codec_path("tonic_prost::ProstCodec");
    let service = Service::builder().package("example").name("Echo").method(echo.build()).build();
    Builder::new().build_server(false).compile(&[service]);
}
