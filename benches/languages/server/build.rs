//! Generates tonic's server for `../echo.proto`.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let echo = Method::builder()
        .name("echo")
        .route_name("Echo")
        .input_type("crate::grpc::Message")
        .output_type("crate::grpc::Message")
        .codec_path("tonic_prost::ProstCodec");
    let service = Service::builder().package("example").name("Echo").method(echo.build()).build();
    Builder::new().build_client(false).compile(&[service]);
}
