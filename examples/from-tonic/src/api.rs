// Written by `rpcnet import`. You may edit this file. Checksum: a3b9a9912deec2c1
#![allow(dead_code, deprecated, missing_docs, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic)]

pub mod example {
    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Message {
        pub text: String,
        /// Set by the server.
        pub echoed_at: Option<super::google::protobuf::Timestamp>,
    }

    ::rpcnet_grpc::impl_message!(Message, "example.Message", super::proto);

    pub mod echo_server {
        #[::rpcnet::service(name = "example.Echo")]
        pub trait Echo {
            /// Returns the message, which must not be empty, with the time.
            async fn echo(&self, request: super::Message) -> Result<super::Message, ::rpcnet_grpc::Status>;

            /// Returns each word of the message.
            async fn split(
                &self,
                request: super::Message,
            ) -> Result<
                impl ::rpcnet::stream::Stream<Item = Result<super::Message, ::rpcnet_grpc::Status>>,
                ::rpcnet_grpc::Status,
            >;

            /// Asks another gRPC server.
            async fn forward(&self, request: super::Message) -> Result<super::Message, ::rpcnet_grpc::Status>;
        }
    }
}

pub mod google {
    pub mod protobuf {
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Timestamp {
            pub seconds: i64,
            pub nanos: i32,
        }

        ::rpcnet_grpc::impl_message!(Timestamp, "google.protobuf.Timestamp", super::super::proto);

        impl From<::std::time::SystemTime> for Timestamp {
            fn from(time: ::std::time::SystemTime) -> Self {
                let nanos = match time.duration_since(::std::time::UNIX_EPOCH) {
                    Ok(after) => after.as_nanos() as i128,
                    Err(before) => -(before.duration().as_nanos() as i128),
                };
                Self { seconds: nanos.div_euclid(1_000_000_000) as i64, nanos: nanos.rem_euclid(1_000_000_000) as i32 }
            }
        }

        impl TryFrom<Timestamp> for ::std::time::SystemTime {
            type Error = ::rpcnet_grpc::Status;

            fn try_from(time: Timestamp) -> Result<Self, Self::Error> {
                let seconds = ::std::time::Duration::from_secs(time.seconds.unsigned_abs());
                let epoch = ::std::time::UNIX_EPOCH;
                let whole = if time.seconds < 0 { epoch.checked_sub(seconds) } else { epoch.checked_add(seconds) };
                let nanos = u64::try_from(time.nanos).ok().map(::std::time::Duration::from_nanos);
                let time = whole.zip(nanos).and_then(|(whole, nanos)| whole.checked_add(nanos));
                time.ok_or_else(|| ::rpcnet_grpc::Status::invalid_argument("a timestamp is out of range"))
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
    \x0a\x99\x01\x0a\x0dmessage.proto\x12\x07example\x1a\x1fgoogle/protobuf/timestamp.proto\x22V\
    \x0a\x07Message\x12\x12\x0a\x04text\x18\x01\x20\x01\x28\x09R\x04text\x127\x0a\x09echoed_at\
    \x18\x02\x20\x01\x28\x0b2\x1a.google.protobuf.TimestampR\x08echoedAtb\x06proto3\
    \x0a\xbf\x01\x0a\x0aecho.proto\x12\x07example\x1a\x0dmessage.proto2\x90\x01\x0a\x04Echo\x12\
    \x2a\x0a\x04Echo\x12\x10.example.Message\x1a\x10.example.Message\x12\x2d\x0a\x05Split\x12\x10.\
    example.Message\x1a\x10.example.Message0\x01\x12\x2d\x0a\x07Forward\x12\x10.example.Message\
    \x1a\x10.example.Messageb\x06proto3";
