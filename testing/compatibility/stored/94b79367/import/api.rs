// Written by `rpcnet import`. You may edit this file. Checksum: 893f4a5752c51979
#![allow(dead_code, deprecated, missing_docs, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic)]

pub mod shop {
    pub mod v1 {
        #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Order {
            pub id: String,
        }

        ::rpcnet_grpc::impl_message!(Order, "shop.v1.Order", super::super::proto);

        pub mod orders_server {
            #[::rpcnet::service(name = "shop.v1.Orders")]
            pub trait Orders {
                async fn place(&self, request: super::Order) -> Result<super::Order, ::rpcnet_grpc::Status>;
            }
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
    \x0ak\x0a\x0corders.proto\x12\x07shop.v1\x22\x17\x0a\x05Order\x12\x0e\x0a\x02id\x18\x01\x20\
    \x01\x28\x09R\x02id21\x0a\x06Orders\x12\x27\x0a\x05Place\x12\x0e.shop.v1.Order\x1a\x0e.shop.v1\
    .Orderb\x06proto3";
