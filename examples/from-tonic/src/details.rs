// Written by `rpcnet import`. You may edit this file. Checksum: fd8747cbb4e1eb54
#![allow(dead_code, deprecated, missing_docs, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic)]

pub mod google {
    pub mod rpc {
        #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct BadRequest {
            pub field_violations: Vec<bad_request::FieldViolation>,
        }

        ::rpcnet_grpc::impl_message!(BadRequest, "google.rpc.BadRequest", super::super::proto);

        pub mod bad_request {
            #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
            #[serde(default)]
            pub struct FieldViolation {
                pub field: String,
                pub description: String,
            }

            ::rpcnet_grpc::impl_message!(
                FieldViolation,
                "google.rpc.BadRequest.FieldViolation",
                super::super::super::proto
            );
        }
    }
}

/// Returns the files for `GrpcGateway::builder`.
pub fn proto() -> ::std::result::Result<::rpcnet_grpc::Proto, ::rpcnet_grpc::ProtoError> {
    static FILES: ::std::sync::OnceLock<::std::result::Result<::rpcnet_grpc::Proto, ::rpcnet_grpc::ProtoError>> =
        ::std::sync::OnceLock::new();
    let proto = FILES.get_or_init(|| ::rpcnet_grpc::Proto::from_descriptor_set(FILE_DESCRIPTOR_SET)).clone()?;
    Ok(proto)
}

/// The encoded `FileDescriptorSet` of the files.
pub const FILE_DESCRIPTOR_SET: &[u8] = b"\
    \x0a\xd4\x01\x0a\x13error_details.proto\x12\x0agoogle.rpc\x22\xa8\x01\x0a\x0aBadRequest\x12P\
    \x0a\x10field_violations\x18\x01\x20\x03\x28\x0b2\x25.google.rpc.BadRequest.FieldViolationR\
    \x0ffieldViolations\x1aH\x0a\x0eFieldViolation\x12\x14\x0a\x05field\x18\x01\x20\x01\x28\x09R\
    \x05field\x12\x20\x0a\x0bdescription\x18\x02\x20\x01\x28\x09R\x0bdescriptionb\x06proto3";
