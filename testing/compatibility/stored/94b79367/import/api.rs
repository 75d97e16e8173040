// Written by `rpcnet import`. You may edit this file. Checksum: bd686fbf46212a1f
#![allow(dead_code, deprecated, missing_docs, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic)]

pub mod google {
    pub mod protobuf {
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Duration {
            pub seconds: i64,
            pub nanos: i32,
        }

        ::rpcnet_grpc::impl_message!(Duration, "google.protobuf.Duration", super::super::proto);

        impl TryFrom<::std::time::Duration> for Duration {
            type Error = ::rpcnet_grpc::Status;

            fn try_from(duration: ::std::time::Duration) -> Result<Self, Self::Error> {
                let too_long = |_| ::rpcnet_grpc::Status::out_of_range("a duration is too long");
                Ok(Self { seconds: duration.as_secs().try_into().map_err(too_long)?, nanos: duration.subsec_nanos() as i32 })
            }
        }

        impl TryFrom<Duration> for ::std::time::Duration {
            type Error = ::rpcnet_grpc::Status;

            fn try_from(duration: Duration) -> Result<Self, Self::Error> {
                let negative = |_| ::rpcnet_grpc::Status::invalid_argument("a duration is negative");
                let seconds = duration.seconds.try_into().map_err(negative)?;
                Ok(Self::new(seconds, duration.nanos.try_into().map_err(negative)?))
            }
        }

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

pub mod shop {
    pub mod v1 {
        /// An order of a customer.
        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Order {
            pub id: String,
            pub lines: Vec<order::Line>,
            pub state: i32,
            pub labels: ::std::collections::HashMap<String, String>,
            pub discount: Option<i64>,
            pub signature: Vec<u8>,
            /// Set by the server.
            pub placed_at: Option<super::super::google::protobuf::Timestamp>,
            pub valid_for: Option<super::super::google::protobuf::Duration>,
            pub replaces: Option<Box<Order>>,
            pub payment: Option<order::Payment>,
        }

        ::rpcnet_grpc::impl_message!(Order, "shop.v1.Order", super::super::proto);

        impl Order {
            pub fn state(&self) -> order::State {
                order::State::try_from(self.state).unwrap_or(order::State::Unspecified)
            }

            pub fn set_state(&mut self, value: order::State) {
                self.state = value.into();
            }

            pub fn discount(&self) -> i64 {
                self.discount.unwrap_or(0)
            }
        }

        pub mod order {
            #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
            pub enum Payment {
                Card(String),
                OnDelivery(bool),
            }

            #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
            #[serde(default)]
            pub struct Line {
                pub sku: String,
                pub amount: u32,
            }

            ::rpcnet_grpc::impl_message!(Line, "shop.v1.Order.Line", super::super::super::proto);

            #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
            #[repr(i32)]
            pub enum State {
                #[default]
                Unspecified = 0,
                Open = 1,
                Shipped = 5,
            }

            impl State {
                pub fn as_str_name(&self) -> &'static str {
                    match self {
                        Self::Unspecified => "STATE_UNSPECIFIED",
                        Self::Open => "STATE_OPEN",
                        Self::Shipped => "STATE_SHIPPED",
                    }
                }

                pub fn from_str_name(name: &str) -> Option<Self> {
                    match name {
                        "STATE_UNSPECIFIED" => Some(Self::Unspecified),
                        "STATE_OPEN" => Some(Self::Open),
                        "STATE_SHIPPED" => Some(Self::Shipped),
                        _ => None,
                    }
                }

                pub fn is_valid(number: i32) -> bool {
                    Self::try_from(number).is_ok()
                }
            }

            impl From<State> for i32 {
                fn from(value: State) -> Self {
                    value as i32
                }
            }

            impl TryFrom<i32> for State {
                type Error = ::rpcnet_grpc::UnknownEnumValue;

                fn try_from(number: i32) -> Result<Self, ::rpcnet_grpc::UnknownEnumValue> {
                    match number {
                        0 => Ok(State::Unspecified),
                        1 => Ok(State::Open),
                        5 => Ok(State::Shipped),
                        _ => Err(::rpcnet_grpc::UnknownEnumValue(number)),
                    }
                }
            }
        }

        pub mod orders_server {
            /// Takes orders.
            #[::rpcnet::service(name = "shop.v1.Orders")]
            pub trait Orders {
                /// Returns the order with its time.
                async fn place(&self, request: super::Order) -> Result<super::Order, ::rpcnet_grpc::Status>;

                #[rpc(idempotent)]
                async fn get(&self, request: String) -> Result<super::Order, ::rpcnet_grpc::Status>;

                async fn list(&self, request: ()) -> Result<impl ::rpcnet::stream::Stream<Item = Result<super::Order, ::rpcnet_grpc::Status>>, ::rpcnet_grpc::Status>;

                async fn count(&self, request: ::rpcnet::Streaming<super::Order>) -> Result<u32, ::rpcnet_grpc::Status>;

                #[rpc(rename = "connect")]
                async fn connect_(&self, request: ::rpcnet::Streaming<super::Order>) -> Result<impl ::rpcnet::stream::Stream<Item = Result<super::Order, ::rpcnet_grpc::Status>>, ::rpcnet_grpc::Status>;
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
    \x0a\xa7\x08\x0a\x0corders.proto\x12\x07shop.v1\x1a\x1egoogle/protobuf/duration.proto\x1a\x1bg\
    oogle/protobuf/empty.proto\x1a\x1fgoogle/protobuf/timestamp.proto\x1a\x1egoogle/protobuf/wrapp\
    ers.proto\x22\xff\x04\x0a\x05Order\x12\x0e\x0a\x02id\x18\x01\x20\x01\x28\x09R\x02id\x12\x29\
    \x0a\x05lines\x18\x03\x20\x03\x28\x0b2\x13.shop.v1.Order.LineR\x05lines\x12\x2a\x0a\x05state\
    \x18\x04\x20\x01\x28\x0e2\x14.shop.v1.Order.StateR\x05state\x122\x0a\x06labels\x18\x05\x20\
    \x03\x28\x0b2\x1a.shop.v1.Order.LabelsEntryR\x06labels\x12\x1f\x0a\x08discount\x18\x06\x20\
    \x01\x28\x12H\x01R\x08discount\x88\x01\x01\x12\x1c\x0a\x09signature\x18\x07\x20\x01\x28\x0cR\
    \x09signature\x12\x14\x0a\x04card\x18\x08\x20\x01\x28\x09H\x00R\x04card\x12\x21\x0a\x0bon_deli\
    very\x18\x09\x20\x01\x28\x08H\x00R\x0aonDelivery\x127\x0a\x09placed_at\x18\x0a\x20\x01\x28\
    \x0b2\x1a.google.protobuf.TimestampR\x08placedAt\x126\x0a\x09valid_for\x18\x0b\x20\x01\x28\
    \x0b2\x19.google.protobuf.DurationR\x08validFor\x12\x2a\x0a\x08replaces\x18\x0c\x20\x01\x28\
    \x0b2\x0e.shop.v1.OrderR\x08replaces\x1a0\x0a\x04Line\x12\x10\x0a\x03sku\x18\x01\x20\x01\x28\
    \x09R\x03sku\x12\x16\x0a\x06amount\x18\x02\x20\x01\x28\x0dR\x06amount\x1a9\x0a\x0bLabelsEntry\
    \x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x09R\x03key\x12\x14\x0a\x05value\x18\x02\x20\x01\x28\
    \x09R\x05value\x3a\x028\x01\x22A\x0a\x05State\x12\x15\x0a\x11STATE_UNSPECIFIED\x10\x00\x12\
    \x0e\x0a\x0aSTATE_OPEN\x10\x01\x12\x11\x0a\x0dSTATE_SHIPPED\x10\x05B\x09\x0a\x07paymentB\x0b\
    \x0a\x09_discount2\x85\x02\x0a\x06Orders\x12\x27\x0a\x05Place\x12\x0e.shop.v1.Order\x1a\x0e.sh\
    op.v1.Order\x128\x0a\x03Get\x12\x1c.google.protobuf.StringValue\x1a\x0e.shop.v1.Order\x22\x03\
    \x90\x02\x01\x120\x0a\x04List\x12\x16.google.protobuf.Empty\x1a\x0e.shop.v1.Order0\x01\x127\
    \x0a\x05Count\x12\x0e.shop.v1.Order\x1a\x1c.google.protobuf.UInt32Value\x28\x01\x12\x2d\x0a\
    \x07Connect\x12\x0e.shop.v1.Order\x1a\x0e.shop.v1.Order\x28\x010\x01b\x06proto3";
