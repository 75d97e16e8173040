//! Generates the clients and servers of tonic and connectrpc for the echo service, without protoc.

use tonic_build::manual::{Builder, Method, MethodBuilder, Service};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let service = Service::builder()
        .package("peers")
        .name("Echo")
        .method(method("echo", "Echo", MESSAGE, MESSAGE).build())
        .method(method("compute", "Compute", "crate::message::Micros", "crate::message::Micros").build())
        .method(method("upload", "Upload", MESSAGE, SIZE).build())
        .method(method("download", "Download", SIZE, MESSAGE).build())
        .method(method("items", "Items", SIZE, MESSAGE).server_streaming().build())
        .method(method("orders", "Orders", "crate::records::Orders", "crate::records::Orders").build())
        .method(method("document", "Document", "crate::records::Document", "crate::records::Document").build())
        .method(method("embedding", "Embedding", "crate::records::Embedding", "crate::records::Embedding").build())
        .method(method("ticks", "Ticks", SIZE, "crate::records::Tick").server_streaming().build())
        .method(method("find", "Find", "crate::service::Query", "crate::service::Page").build())
        .method(method("tokens", "Tokens", "crate::service::Pace", "crate::service::Token").server_streaming().build())
        .build();
    Builder::new().compile(&[service]);
    #[cfg(feature = "more-peers")]
    connectrpc();
}

/// Generates connectrpc's code from `proto/echo.binpb`, the descriptor that `protoc` created from `proto/echo.proto`.
#[cfg(feature = "more-peers")]
fn connectrpc() {
    let mut messages = connectrpc_build::CodeGenConfig::default();
    // Decodes payloads as `Bytes`, which refer to the received buffer instead of copying it, like in tonic's messages.
    messages.bytes_fields.push((".".to_owned(), buffa_codegen::BytesRepr::Bytes));
    let generated = connectrpc_build::Config::new()
        .buffa_config(messages)
        .generate_json(false)
        .files(&["echo.proto"])
        .descriptor_set("proto/echo.binpb")
        .include_file("connectrpc.rs")
        .compile();
    generated.expect("the descriptor is valid");
}

fn method(name: &str, route: &str, input: &str, output: &str) -> MethodBuilder {
    Method::builder()
        .name(name)
        .route_name(route)
        .input_type(input)
        .output_type(output)
        .codec_path("tonic_prost::ProstCodec")
}

const MESSAGE: &str = "crate::message::Message";
const SIZE: &str = "crate::message::Size";
