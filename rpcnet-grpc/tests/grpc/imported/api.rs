// Written by `rpcnet import`. You may edit this file. Checksum: b1670d87e089c971
#![allow(dead_code, deprecated, missing_docs, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic)]

pub mod google {
    pub mod protobuf {
        #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Any {
            pub type_url: String,
            pub value: ::std::vec::Vec<u8>,
        }

        ::rpcnet_grpc::impl_message!(Any, "google.protobuf.Any", super::super::proto);

        impl Any {
            pub fn from_msg<M: ::rpcnet_grpc::Message>(message: &M) -> Result<Self, ::rpcnet_grpc::MessageError> {
                Ok(Self { type_url: M::type_url(), value: message.encode_to_vec()? })
            }

            pub fn to_msg<M: ::rpcnet_grpc::Message>(&self) -> Result<M, ::rpcnet_grpc::MessageError> {
                M::unpack(&self.type_url, &self.value)
            }
        }

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct ListValue {
            pub values: ::std::vec::Vec<Value>,
        }

        ::rpcnet_grpc::impl_message!(ListValue, "google.protobuf.ListValue", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Struct {
            pub fields: ::std::collections::HashMap<String, Value>,
        }

        ::rpcnet_grpc::impl_message!(Struct, "google.protobuf.Struct", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Value {
            pub kind: ::std::option::Option<value::Kind>,
        }

        ::rpcnet_grpc::impl_message!(Value, "google.protobuf.Value", super::super::proto);

        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(i32)]
        pub enum NullValue {
            #[default]
            NullValue = 0,
        }

        impl NullValue {
            pub fn as_str_name(&self) -> &'static str {
                match self {
                    Self::NullValue => "NULL_VALUE",
                }
            }

            pub fn from_str_name(name: &str) -> ::std::option::Option<Self> {
                match name {
                    "NULL_VALUE" => Some(Self::NullValue),
                    _ => None,
                }
            }

            pub fn is_valid(number: i32) -> bool {
                Self::try_from(number).is_ok()
            }
        }

        impl From<NullValue> for i32 {
            fn from(value: NullValue) -> Self {
                value as i32
            }
        }

        impl ::std::convert::TryFrom<i32> for NullValue {
            type Error = ::rpcnet_grpc::UnknownEnumValue;

            fn try_from(number: i32) -> ::std::result::Result<Self, ::rpcnet_grpc::UnknownEnumValue> {
                match number {
                    0 => Ok(NullValue::NullValue),
                    _ => Err(::rpcnet_grpc::UnknownEnumValue(number)),
                }
            }
        }

        pub mod value {
            #[derive(Clone, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
            #[serde(rename = "GoogleProtobufValueKind")]
            pub enum Kind {
                NullValue(i32),
                NumberValue(f64),
                StringValue(String),
                BoolValue(bool),
                StructValue(super::Struct),
                ListValue(super::ListValue),
            }
        }
    }
}

pub mod p1 {
    pub mod v1 {
        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "P1V1Box")]
        #[serde(default)]
        pub struct Box {
            pub into: ::std::vec::Vec<r#box::Option>,
            pub r#mod: ::std::vec::Vec<bool>,
            pub a_b: ::std::option::Option<HttpRequest>,
        }

        ::rpcnet_grpc::impl_message!(Box, "p1.v1.Box", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct HttpRequest {
            pub call: ::std::collections::HashMap<u32, i64>,
            pub self_: ::std::collections::HashMap<u64, Box>,
            pub r#yield: ::std::vec::Vec<Shout>,
        }

        ::rpcnet_grpc::impl_message!(HttpRequest, "p1.v1.HTTPRequest", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "P1V1Root")]
        #[serde(default)]
        pub struct Root {
            pub part1: ::std::option::Option<Shout>,
            pub part2: ::std::option::Option<HttpRequest>,
            pub part3: ::std::option::Option<Box>,
            pub part4: ::std::option::Option<r#box::Option>,
        }

        ::rpcnet_grpc::impl_message!(Root, "p1.v1.Root", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "P1V1Shout")]
        #[serde(default)]
        pub struct Shout {
            pub a_b: ::std::option::Option<shout::AB>,
        }

        ::rpcnet_grpc::impl_message!(Shout, "p1.v1.SHOUT", super::super::proto);

        pub mod ok_server {
            #[::rpcnet::service(name = "p1.v1.Ok")]
            pub trait Ok {
                async fn echo(&self, request: super::Root)
                -> ::std::result::Result<super::Root, ::rpcnet_grpc::Status>;

                async fn self_(
                    &self,
                    request: super::super::super::google::protobuf::Any,
                ) -> ::std::result::Result<super::Box, ::rpcnet_grpc::Status>;
            }
        }

        pub mod r#box {
            #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
            #[serde(default)]
            pub struct Option {
                pub name: ::std::option::Option<::std::boxed::Box<Option>>,
                pub r#ref: ::std::collections::HashMap<u32, u32>,
                pub trailing: ::std::vec::Vec<String>,
                pub r#match: ::std::collections::HashMap<i32, Option>,
                pub number: ::std::vec::Vec<u32>,
            }

            ::rpcnet_grpc::impl_message!(Option, "p1.v1.Box.Option", super::super::super::proto);
        }

        pub mod shout {
            #[derive(Clone, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
            pub enum AB {
                Type(f32),
                Trailing(super::HttpRequest),
                Hidden(super::Box),
            }
        }
    }
}

pub mod p13 {
    pub mod self_ {
        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct OrderClient {
            pub r#await: ::std::vec::Vec<i32>,
            pub forward: ::std::option::Option<::std::boxed::Box<Shout>>,
            pub i32: ::std::collections::HashMap<i64, i32>,
            pub r#try: ::std::collections::HashMap<String, OrderClient>,
            pub connect: ::std::option::Option<order_client::Connect>,
        }

        ::rpcnet_grpc::impl_message!(OrderClient, "p13.self.OrderClient", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "P13SelfRoot")]
        #[serde(default)]
        pub struct Root {
            pub part1: ::std::option::Option<OrderClient>,
            pub part2: ::std::option::Option<order_client::TryFrom>,
            pub part3: ::std::option::Option<Super>,
            pub part4: ::std::option::Option<super_::Box>,
            pub part5: ::std::option::Option<Shout>,
            pub part6: ::std::option::Option<shout::Send>,
            pub part7: ::std::option::Option<shout::send::LowerCamel>,
        }

        ::rpcnet_grpc::impl_message!(Root, "p13.self.Root", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "P13SelfShout")]
        #[serde(default)]
        pub struct Shout {
            pub r#dyn: ::std::option::Option<i64>,
            pub request: ::std::collections::HashMap<u64, super_::Box>,
            pub i32: ::std::option::Option<shout::I32>,
        }

        ::rpcnet_grpc::impl_message!(Shout, "p13.self.SHOUT", super::super::proto);

        #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(default)]
        pub struct Super {
            pub x_1: ::std::collections::HashMap<u64, u32>,
            pub decode: ::std::option::Option<Shout>,
        }

        ::rpcnet_grpc::impl_message!(Super, "p13.self.Super", super::super::proto);

        pub mod order_client {
            #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
            pub enum Connect {
                _1(::std::vec::Vec<u8>),
            }

            #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
            #[serde(default)]
            pub struct TryFrom {
                pub error: ::std::vec::Vec<super::Super>,
                pub into: ::std::option::Option<u32>,
                pub a_b: ::std::collections::HashMap<u64, i32>,
                pub connect: ::std::option::Option<super::super_::Box>,
            }

            ::rpcnet_grpc::impl_message!(TryFrom, "p13.self.OrderClient.TryFrom", super::super::super::proto);

            impl TryFrom {
                pub fn into(&self) -> u32 {
                    self.into.unwrap_or(0)
                }
            }
        }

        pub mod result_server {
            #[::rpcnet::service(name = "p13.self.Result")]
            pub trait Result {
                async fn echo(&self, request: super::Root)
                -> ::std::result::Result<super::Root, ::rpcnet_grpc::Status>;

                async fn kind(
                    &self,
                    request: ::rpcnet::Streaming<super::Super>,
                ) -> ::std::result::Result<
                    impl ::rpcnet::stream::Stream<
                        Item = ::std::result::Result<super::super::super::google::protobuf::Any, ::rpcnet_grpc::Status>,
                    >,
                    ::rpcnet_grpc::Status,
                >;
            }
        }

        pub mod shout {
            #[derive(Clone, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
            pub enum I32 {
                Name(::std::boxed::Box<super::OrderClient>),
            }

            #[derive(Clone, Copy, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
            #[serde(default)]
            pub struct Send {
                pub connect: ::std::option::Option<f32>,
                #[deprecated]
                pub _1: ::std::option::Option<i64>,
                pub r#ref: i32,
                pub r#try: ::std::option::Option<send::Try>,
            }

            ::rpcnet_grpc::impl_message!(Send, "p13.self.SHOUT.Send", super::super::super::proto);

            impl Default for Send {
                fn default() -> Self {
                    Self { connect: Default::default(), _1: Default::default(), r#ref: 0, r#try: None }
                }
            }

            impl Send {
                pub fn connect(&self) -> f32 {
                    self.connect.unwrap_or(1e20)
                }

                pub fn _1(&self) -> i64 {
                    self._1.unwrap_or(127)
                }
            }

            pub mod send {
                #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
                pub enum Try {
                    Loop(i64),
                }

                #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
                #[serde(default)]
                pub struct LowerCamel {
                    pub r#gen: ::std::vec::Vec<bool>,
                    pub trailing: ::std::collections::HashMap<i32, i64>,
                }

                ::rpcnet_grpc::impl_message!(
                    LowerCamel,
                    "p13.self.SHOUT.Send.lowerCamel",
                    super::super::super::super::proto
                );
            }
        }

        pub mod super_ {
            #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
            #[serde(rename = "P13SelfSuperBox")]
            #[serde(default)]
            pub struct Box {
                pub r#ref: ::std::collections::HashMap<i32, super::order_client::TryFrom>,
            }

            ::rpcnet_grpc::impl_message!(Box, "p13.self.Super.Box", super::super::super::proto);

            pub mod r#box {
                #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
                #[repr(i32)]
                pub enum Future {
                    #[default]
                    Str = 0,
                    Ab = 2,
                }

                impl Future {
                    pub fn as_str_name(&self) -> &'static str {
                        match self {
                            Self::Str => "FUTURE_STR",
                            Self::Ab => "FUTURE_AB",
                        }
                    }

                    pub fn from_str_name(name: &str) -> ::std::option::Option<Self> {
                        match name {
                            "FUTURE_STR" => Some(Self::Str),
                            "FUTURE_AB" => Some(Self::Ab),
                            _ => None,
                        }
                    }

                    pub fn is_valid(number: i32) -> bool {
                        Self::try_from(number).is_ok()
                    }
                }

                impl From<Future> for i32 {
                    fn from(value: Future) -> Self {
                        value as i32
                    }
                }

                impl ::std::convert::TryFrom<i32> for Future {
                    type Error = ::rpcnet_grpc::UnknownEnumValue;

                    fn try_from(number: i32) -> ::std::result::Result<Self, ::rpcnet_grpc::UnknownEnumValue> {
                        match number {
                            0 => Ok(Future::Str),
                            2 => Ok(Future::Ab),
                            _ => Err(::rpcnet_grpc::UnknownEnumValue(number)),
                        }
                    }
                }
            }
        }
    }
}

pub mod p6 {
    #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(rename = "P6Root")]
    #[serde(default)]
    pub struct Root {
        pub part1: ::std::option::Option<Vec>,
    }

    ::rpcnet_grpc::impl_message!(Root, "p6.Root", super::proto);

    #[derive(Clone, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Vec {
        pub i32: ::std::option::Option<u64>,
        pub self_: String,
        pub r#match: ::std::vec::Vec<super::google::protobuf::Struct>,
        pub r#yield: ::std::collections::HashMap<u32, i32>,
        pub r#use: ::std::option::Option<vec::Use>,
    }

    ::rpcnet_grpc::impl_message!(Vec, "p6.Vec", super::proto);

    impl Default for Vec {
        fn default() -> Self {
            Self {
                i32: Default::default(),
                self_: "\0'".to_owned(),
                r#match: Default::default(),
                r#yield: Default::default(),
                r#use: None,
            }
        }
    }

    impl Vec {
        pub fn i32(&self) -> u64 {
            self.i32.unwrap_or(8)
        }
    }

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
    #[repr(i32)]
    pub enum Result {
        #[default]
        AB = 0,
        Url = -1,
        #[deprecated]
        FooBar = 1,
    }

    impl Result {
        pub fn as_str_name(&self) -> &'static str {
            match self {
                Self::AB => "RESULT_A_B",
                Self::Url => "RESULT_URL",
                Self::FooBar => "RESULT_FOO_BAR",
            }
        }

        pub fn from_str_name(name: &str) -> ::std::option::Option<Self> {
            match name {
                "RESULT_A_B" => Some(Self::AB),
                "RESULT_URL" => Some(Self::Url),
                "RESULT_FOO_BAR" => Some(Self::FooBar),
                _ => None,
            }
        }

        pub fn is_valid(number: i32) -> bool {
            Self::try_from(number).is_ok()
        }
    }

    impl From<Result> for i32 {
        fn from(value: Result) -> Self {
            value as i32
        }
    }

    impl ::std::convert::TryFrom<i32> for Result {
        type Error = ::rpcnet_grpc::UnknownEnumValue;

        fn try_from(number: i32) -> ::std::result::Result<Self, ::rpcnet_grpc::UnknownEnumValue> {
            match number {
                0 => Ok(Result::AB),
                -1 => Ok(Result::Url),
                1 => Ok(Result::FooBar),
                _ => Err(::rpcnet_grpc::UnknownEnumValue(number)),
            }
        }
    }

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
    #[repr(i32)]
    pub enum Self_ {
        #[default]
        Hidden = -2147483648,
        Self1 = 1,
        Into = -1,
        Clone = 2,
    }

    impl Self_ {
        pub fn as_str_name(&self) -> &'static str {
            match self {
                Self::Hidden => "SELF__HIDDEN",
                Self::Self1 => "SELF__1",
                Self::Into => "SELF_INTO",
                Self::Clone => "SELF_CLONE",
            }
        }

        pub fn from_str_name(name: &str) -> ::std::option::Option<Self> {
            match name {
                "SELF__HIDDEN" => Some(Self::Hidden),
                "SELF__1" => Some(Self::Self1),
                "SELF_INTO" => Some(Self::Into),
                "SELF_CLONE" => Some(Self::Clone),
                _ => None,
            }
        }

        pub fn is_valid(number: i32) -> bool {
            Self::try_from(number).is_ok()
        }
    }

    impl From<Self_> for i32 {
        fn from(value: Self_) -> Self {
            value as i32
        }
    }

    impl ::std::convert::TryFrom<i32> for Self_ {
        type Error = ::rpcnet_grpc::UnknownEnumValue;

        fn try_from(number: i32) -> ::std::result::Result<Self, ::rpcnet_grpc::UnknownEnumValue> {
            match number {
                -2147483648 => Ok(Self_::Hidden),
                1 => Ok(Self_::Self1),
                -1 => Ok(Self_::Into),
                2 => Ok(Self_::Clone),
                _ => Err(::rpcnet_grpc::UnknownEnumValue(number)),
            }
        }
    }

    pub mod hash_map_server {
        #[::rpcnet::service(name = "p6.HashMap")]
        pub trait HashMap {
            async fn echo(&self, request: super::Root) -> ::std::result::Result<super::Root, ::rpcnet_grpc::Status>;

            async fn decode(&self, request: super::Vec) -> ::std::result::Result<super::Vec, ::rpcnet_grpc::Status>;
        }
    }

    pub mod vec {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        pub enum Use {
            Decode(bool),
        }

        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[repr(i32)]
        pub enum Shout {
            #[default]
            Shout1 = 0,
            Kind = 2147483647,
            Ab = -1,
            Match = -2147483648,
        }

        impl Shout {
            pub fn as_str_name(&self) -> &'static str {
                match self {
                    Self::Shout1 => "SHOUT_1",
                    Self::Kind => "SHOUT_KIND",
                    Self::Ab => "SHOUT_AB",
                    Self::Match => "SHOUT_MATCH",
                }
            }

            pub fn from_str_name(name: &str) -> ::std::option::Option<Self> {
                match name {
                    "SHOUT_1" => Some(Self::Shout1),
                    "SHOUT_KIND" => Some(Self::Kind),
                    "SHOUT_AB" => Some(Self::Ab),
                    "SHOUT_MATCH" => Some(Self::Match),
                    _ => None,
                }
            }

            pub fn is_valid(number: i32) -> bool {
                Self::try_from(number).is_ok()
            }
        }

        impl From<Shout> for i32 {
            fn from(value: Shout) -> Self {
                value as i32
            }
        }

        impl ::std::convert::TryFrom<i32> for Shout {
            type Error = ::rpcnet_grpc::UnknownEnumValue;

            fn try_from(number: i32) -> ::std::result::Result<Self, ::rpcnet_grpc::UnknownEnumValue> {
                match number {
                    0 => Ok(Shout::Shout1),
                    2147483647 => Ok(Shout::Kind),
                    -1 => Ok(Shout::Ab),
                    -2147483648 => Ok(Shout::Match),
                    _ => Err(::rpcnet_grpc::UnknownEnumValue(number)),
                }
            }
        }
    }
}

pub mod shapes {
    #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Filter {
        pub all: ::std::vec::Vec<Filter>,
        pub named: ::std::collections::HashMap<String, Filter>,
        pub rows: ::std::vec::Vec<Row>,
        pub kind: ::std::option::Option<filter::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Filter, "shapes.Filter", super::proto);

    #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Job {
        pub attempts: i32,
        pub level: i32,
        pub queue: String,
        #[deprecated]
        pub alarm: ::std::option::Option<i32>,
        pub payload: ::std::option::Option<super::google::protobuf::Any>,
    }

    ::rpcnet_grpc::impl_message!(Job, "shapes.Job", super::proto);

    impl Default for Job {
        fn default() -> Self {
            Self {
                attempts: 3,
                level: 1,
                queue: "a\"b".to_owned(),
                alarm: Default::default(),
                payload: Default::default(),
            }
        }
    }

    impl Job {
        pub fn level(&self) -> Level {
            Level::try_from(self.level).unwrap_or(Level::Low)
        }

        pub fn set_level(&mut self, value: Level) {
            self.level = value.into();
        }

        pub fn alarm(&self) -> Level {
            self.alarm.and_then(|number| Level::try_from(number).ok()).unwrap_or(Level::High)
        }

        pub fn set_alarm(&mut self, value: Level) {
            self.alarm = Some(value.into());
        }
    }

    #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Queue {
        pub jobs: ::std::collections::HashMap<String, Job>,
    }

    ::rpcnet_grpc::impl_message!(Queue, "shapes.Queue", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Row {
        pub a_field_whose_name_is_far_longer_than_the_two_bytes_of_an_empty_row: ::std::option::Option<i32>,
        pub another_field_whose_name_is_far_longer_than_the_two_bytes_of_an_empty_row:
            ::std::collections::HashMap<String, String>,
    }

    ::rpcnet_grpc::impl_message!(Row, "shapes.Row", super::proto);

    impl Row {
        pub fn a_field_whose_name_is_far_longer_than_the_two_bytes_of_an_empty_row(&self) -> i32 {
            self.a_field_whose_name_is_far_longer_than_the_two_bytes_of_an_empty_row.unwrap_or(0)
        }
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step1 {
        pub kind: ::std::option::Option<step1::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step1, "shapes.Step1", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step10 {
        pub kind: ::std::option::Option<step10::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step10, "shapes.Step10", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step11 {
        pub kind: ::std::option::Option<step11::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step11, "shapes.Step11", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step12 {
        pub kind: ::std::option::Option<step12::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step12, "shapes.Step12", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step13 {
        pub kind: ::std::option::Option<step13::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step13, "shapes.Step13", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step14 {
        pub kind: ::std::option::Option<step14::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step14, "shapes.Step14", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step15 {
        pub kind: ::std::option::Option<step15::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step15, "shapes.Step15", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step16 {
        pub kind: ::std::option::Option<step16::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step16, "shapes.Step16", super::proto);

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step17 {}

    ::rpcnet_grpc::impl_message!(Step17, "shapes.Step17", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step2 {
        pub kind: ::std::option::Option<step2::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step2, "shapes.Step2", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step3 {
        pub kind: ::std::option::Option<step3::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step3, "shapes.Step3", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step4 {
        pub kind: ::std::option::Option<step4::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step4, "shapes.Step4", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step5 {
        pub kind: ::std::option::Option<step5::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step5, "shapes.Step5", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step6 {
        pub kind: ::std::option::Option<step6::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step6, "shapes.Step6", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step7 {
        pub kind: ::std::option::Option<step7::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step7, "shapes.Step7", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step8 {
        pub kind: ::std::option::Option<step8::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step8, "shapes.Step8", super::proto);

    #[derive(Clone, Debug, Default, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
    #[serde(default)]
    pub struct Step9 {
        pub kind: ::std::option::Option<step9::Kind>,
    }

    ::rpcnet_grpc::impl_message!(Step9, "shapes.Step9", super::proto);

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
    #[repr(i32)]
    pub enum Level {
        #[default]
        Low = 1,
        High = 2,
    }

    impl Level {
        pub fn as_str_name(&self) -> &'static str {
            match self {
                Self::Low => "LOW",
                Self::High => "HIGH",
            }
        }

        pub fn from_str_name(name: &str) -> ::std::option::Option<Self> {
            match name {
                "LOW" => Some(Self::Low),
                "HIGH" => Some(Self::High),
                _ => None,
            }
        }

        pub fn is_valid(number: i32) -> bool {
            Self::try_from(number).is_ok()
        }
    }

    impl From<Level> for i32 {
        fn from(value: Level) -> Self {
            value as i32
        }
    }

    impl ::std::convert::TryFrom<i32> for Level {
        type Error = ::rpcnet_grpc::UnknownEnumValue;

        fn try_from(number: i32) -> ::std::result::Result<Self, ::rpcnet_grpc::UnknownEnumValue> {
            match number {
                1 => Ok(Level::Low),
                2 => Ok(Level::High),
                _ => Err(::rpcnet_grpc::UnknownEnumValue(number)),
            }
        }
    }

    pub mod filter {
        #[derive(Clone, Debug, PartialEq, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesFilterKind")]
        pub enum Kind {
            Negated(::std::boxed::Box<super::Filter>),
            Constant(bool),
        }
    }

    pub mod result_server {
        #[::rpcnet::service(name = "shapes.Result")]
        pub trait Result {
            async fn echo(&self, request: super::Filter)
            -> ::std::result::Result<super::Filter, ::rpcnet_grpc::Status>;

            #[deprecated]
            async fn walk(&self, request: super::Step1) -> ::std::result::Result<super::Job, ::rpcnet_grpc::Status>;
        }
    }

    pub mod step1 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep1Kind")]
        pub enum Kind {
            Next(super::Step2),
            Text(String),
        }
    }

    pub mod step10 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep10Kind")]
        pub enum Kind {
            Next(super::Step11),
            Text(String),
        }
    }

    pub mod step11 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep11Kind")]
        pub enum Kind {
            Next(super::Step12),
            Text(String),
        }
    }

    pub mod step12 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep12Kind")]
        pub enum Kind {
            Next(super::Step13),
            Text(String),
        }
    }

    pub mod step13 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep13Kind")]
        pub enum Kind {
            Next(super::Step14),
            Text(String),
        }
    }

    pub mod step14 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep14Kind")]
        pub enum Kind {
            Next(super::Step15),
            Text(String),
        }
    }

    pub mod step15 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep15Kind")]
        pub enum Kind {
            Next(super::Step16),
            Text(String),
        }
    }

    pub mod step16 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep16Kind")]
        pub enum Kind {
            Next(super::Step17),
            Text(String),
        }
    }

    pub mod step2 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep2Kind")]
        pub enum Kind {
            Next(super::Step3),
            Text(String),
        }
    }

    pub mod step3 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep3Kind")]
        pub enum Kind {
            Next(super::Step4),
            Text(String),
        }
    }

    pub mod step4 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep4Kind")]
        pub enum Kind {
            Next(super::Step5),
            Text(String),
        }
    }

    pub mod step5 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep5Kind")]
        pub enum Kind {
            Next(super::Step6),
            Text(String),
        }
    }

    pub mod step6 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep6Kind")]
        pub enum Kind {
            Next(super::Step7),
            Text(String),
        }
    }

    pub mod step7 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep7Kind")]
        pub enum Kind {
            Next(super::Step8),
            Text(String),
        }
    }

    pub mod step8 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep8Kind")]
        pub enum Kind {
            Next(super::Step9),
            Text(String),
        }
    }

    pub mod step9 {
        #[derive(Clone, Debug, PartialEq, Eq, Hash, ::serde::Serialize, ::serde::Deserialize)]
        #[serde(rename = "ShapesStep9Kind")]
        pub enum Kind {
            Next(super::Step10),
            Text(String),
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
    \x0a\xef\x09\x0a\x08p1.proto\x12\x05p1.v1\x1a\x19google/protobuf/any.proto\x1a\x1egoogle/proto\
    buf/wrappers.proto\x22\x7d\x0a\x05SHOUT\x12\x14\x0a\x04type\x18\x03\x20\x01\x28\x02H\x00R\x04t\
    ype\x121\x0a\x09trailing_\x18\x02\x20\x01\x28\x0b2\x12.p1.v1.HTTPRequestH\x00R\x08trailing\
    \x12\x25\x0a\x07_hidden\x18\x04\x20\x01\x28\x0b2\x0a.p1.v1.BoxH\x00R\x06HiddenB\x04\x0a\x02aB\
    \x22\xb4\x02\x0a\x0bHTTPRequest\x120\x0a\x04call\x18\x06\x20\x03\x28\x0b2\x1c.p1.v1.HTTPReques\
    t.CallEntryR\x04call\x124\x0a\x04self\x18\xff\xff\xff\xff\x01\x20\x03\x28\x0b2\x1c.p1.v1.HTTPR\
    equest.SelfEntryR\x04self\x12\x22\x0a\x05yield\x18\x02\x20\x03\x28\x0b2\x0c.p1.v1.SHOUTR\x05yi\
    eld\x1aT\x0a\x09CallEntry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x0dR\x03key\x121\x0a\x05value\
    \x18\x02\x20\x01\x28\x0b2\x1b.google.protobuf.Int64ValueR\x05value\x3a\x028\x01\x1aC\x0a\x09Se\
    lfEntry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x04R\x03key\x12\x20\x0a\x05value\x18\x02\x20\
    \x01\x28\x0b2\x0a.p1.v1.BoxR\x05value\x3a\x028\x01\x22\xb2\x03\x0a\x03Box\x12\x25\x0a\x04into\
    \x18\x04\x20\x03\x28\x0b2\x11.p1.v1.Box.OptionR\x04into\x12\x10\x0a\x03mod\x18\x01\x20\x03\
    \x28\x08R\x03mod\x12\x23\x0a\x03a_b\x18\x06\x20\x01\x28\x0b2\x12.p1.v1.HTTPRequestR\x02aB\x1a\
    \xcc\x02\x0a\x06Option\x12\x26\x0a\x04name\x18\x80\x10\x20\x01\x28\x0b2\x11.p1.v1.Box.OptionR\
    \x04name\x12\x2c\x0a\x03ref\x18\x04\x20\x03\x28\x0b2\x1a.p1.v1.Box.Option.RefEntryR\x03ref\
    \x12\x1b\x0a\x09trailing_\x18\x01\x20\x03\x28\x09R\x08trailing\x122\x0a\x05match\x18\x08\x20\
    \x03\x28\x0b2\x1c.p1.v1.Box.Option.MatchEntryR\x05match\x12\x16\x0a\x06number\x18\x06\x20\x03\
    \x28\x0dR\x06number\x1a6\x0a\x08RefEntry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x07R\x03key\
    \x12\x14\x0a\x05value\x18\x02\x20\x01\x28\x0dR\x05value\x3a\x028\x01\x1aK\x0a\x0aMatchEntry\
    \x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x11R\x03key\x12\x27\x0a\x05value\x18\x02\x20\x01\x28\
    \x0b2\x11.p1.v1.Box.OptionR\x05value\x3a\x028\x01\x22\xdb\x01\x0a\x04Root\x12\x27\x0a\x05part1\
    \x18\x01\x20\x01\x28\x0b2\x0c.p1.v1.SHOUTH\x00R\x05part1\x88\x01\x01\x12\x2d\x0a\x05part2\x18\
    \x02\x20\x01\x28\x0b2\x12.p1.v1.HTTPRequestH\x01R\x05part2\x88\x01\x01\x12\x25\x0a\x05part3\
    \x18\x03\x20\x01\x28\x0b2\x0a.p1.v1.BoxH\x02R\x05part3\x88\x01\x01\x12\x2c\x0a\x05part4\x18\
    \x04\x20\x01\x28\x0b2\x11.p1.v1.Box.OptionH\x03R\x05part4\x88\x01\x01B\x08\x0a\x06_part1B\x08\
    \x0a\x06_part2B\x08\x0a\x06_part3B\x08\x0a\x06_part42P\x0a\x02Ok\x12\x20\x0a\x04Echo\x12\x0b.p\
    1.v1.Root\x1a\x0b.p1.v1.Root\x12\x28\x0a\x04Self\x12\x14.google.protobuf.Any\x1a\x0a.p1.v1.Box\
    b\x06proto3\
    \x0a\xb8\x0f\x0a\x09p13.proto\x12\x08p13.self\x1a\x19google/protobuf/any.proto\x1a\x1egoogle/p\
    rotobuf/wrappers.proto\x22\xc1\x04\x0a\x0bOrderClient\x12\x18\x0a\x05await\x18\xff\xff\xff\
    \xff\x01\x20\x03\x28\x05R\x05await\x12\x0f\x0a\x02_1\x18\x08\x20\x01\x28\x0cH\x00R\x011\x12\
    \x29\x0a\x07forward\x18\x04\x20\x01\x28\x0b2\x0f.p13.self.SHOUTR\x07forward\x120\x0a\x03i32\
    \x18\x06\x20\x03\x28\x0b2\x1e.p13.self.OrderClient.I32EntryR\x03i32\x120\x0a\x03try\x18\x05\
    \x20\x03\x28\x0b2\x1e.p13.self.OrderClient.TryEntryR\x03try\x1a\xe5\x01\x0a\x07TryFrom\x12\
    \x25\x0a\x05error\x18\x05\x20\x03\x28\x0b2\x0f.p13.self.SuperR\x05error\x12\x15\x0a\x04into\
    \x18\x03\x20\x01\x28\x0d\x3a\x010R\x04into\x126\x0a\x03a_b\x18\x02\x20\x03\x28\x0b2\x25.p13.se\
    lf.OrderClient.TryFrom.ABEntryR\x02aB\x12\x2d\x0a\x07connect\x18\x06\x20\x01\x28\x0b2\x13.p13.\
    self.Super.BoxR\x07connect\x1a5\x0a\x07ABEntry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x04R\
    \x03key\x12\x14\x0a\x05value\x18\x02\x20\x01\x28\x0fR\x05value\x3a\x028\x01\x1a6\x0a\x08I32Ent\
    ry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x12R\x03key\x12\x14\x0a\x05value\x18\x02\x20\x01\
    \x28\x0fR\x05value\x3a\x028\x01\x1aM\x0a\x08TryEntry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\
    \x09R\x03key\x12\x2b\x0a\x05value\x18\x02\x20\x01\x28\x0b2\x15.p13.self.OrderClientR\x05value\
    \x3a\x028\x01B\x09\x0a\x07connect\x22\xca\x02\x0a\x05Super\x12\x28\x0a\x03x_1\x18\x03\x20\x03\
    \x28\x0b2\x17.p13.self.Super.X1EntryR\x02x1\x12\x27\x0a\x06decode\x18\x02\x20\x01\x28\x0b2\
    \x0f.p13.self.SHOUTR\x06decode\x1a\xb6\x01\x0a\x03Box\x12/\x0a\x03ref\x18\x80\x10\x20\x03\x28\
    \x0b2\x1c.p13.self.Super.Box.RefEntryR\x03ref\x1aU\x0a\x08RefEntry\x12\x10\x0a\x03key\x18\x01\
    \x20\x01\x28\x05R\x03key\x123\x0a\x05value\x18\x02\x20\x01\x28\x0b2\x1d.p13.self.OrderClient.T\
    ryFromR\x05value\x3a\x028\x01\x22\x27\x0a\x06Future\x12\x0e\x0a\x0aFUTURE_STR\x10\x00\x12\x0d\
    \x0a\x09FUTURE_AB\x10\x02\x1a5\x0a\x07X1Entry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x06R\x03k\
    ey\x12\x14\x0a\x05value\x18\x02\x20\x01\x28\x07R\x05value\x3a\x028\x01\x22\xa8\x04\x0a\x05SHOU\
    T\x121\x0a\x03dyn\x18\xff\xff\xff\xff\x01\x20\x01\x28\x0b2\x1b.google.protobuf.Int64ValueR\
    \x03dyn\x126\x0a\x07request\x18\x04\x20\x03\x28\x0b2\x1c.p13.self.SHOUT.RequestEntryR\x07reque\
    st\x12\x2b\x0a\x04name\x18\x05\x20\x01\x28\x0b2\x15.p13.self.OrderClientH\x00R\x04name\x1a\
    \xae\x02\x0a\x04Send\x12/\x0a\x07connect\x18\x02\x20\x01\x28\x02\x3a\x15100000000000000000000R\
    \x07connect\x12\x17\x0a\x04loop\x18\x07\x20\x01\x28\x10\x3a\x013H\x00R\x04loop\x12\x16\x0a\
    \x02_1\x18\x05\x20\x01\x28\x12\x3a\x03127B\x02\x18\x01R\x011\x12\x13\x0a\x03ref\x18\x04\x20\
    \x02\x28\x0f\x3a\x010R\x03ref\x1a\xa7\x01\x0a\x0alowerCamel\x12\x10\x0a\x03gen\x18\x02\x20\
    \x03\x28\x08R\x03gen\x12J\x0a\x09trailing_\x18\x04\x20\x03\x28\x0b2\x2d.p13.self.SHOUT.Send.lo\
    werCamel.TrailingEntryR\x08trailing\x1a\x3b\x0a\x0dTrailingEntry\x12\x10\x0a\x03key\x18\x01\
    \x20\x01\x28\x05R\x03key\x12\x14\x0a\x05value\x18\x02\x20\x01\x28\x03R\x05value\x3a\x028\x01B\
    \x05\x0a\x03try\x1aO\x0a\x0cRequestEntry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x04R\x03key\
    \x12\x29\x0a\x05value\x18\x02\x20\x01\x28\x0b2\x13.p13.self.Super.BoxR\x05value\x3a\x028\x01B\
    \x05\x0a\x03i32\x22\xc4\x02\x0a\x04Root\x12\x2b\x0a\x05part1\x18\x01\x20\x01\x28\x0b2\x15.p13.\
    self.OrderClientR\x05part1\x123\x0a\x05part2\x18\x02\x20\x01\x28\x0b2\x1d.p13.self.OrderClient\
    .TryFromR\x05part2\x12\x25\x0a\x05part3\x18\x03\x20\x01\x28\x0b2\x0f.p13.self.SuperR\x05part3\
    \x12\x29\x0a\x05part4\x18\x04\x20\x01\x28\x0b2\x13.p13.self.Super.BoxR\x05part4\x12\x25\x0a\
    \x05part5\x18\x05\x20\x01\x28\x0b2\x0f.p13.self.SHOUTR\x05part5\x12\x2a\x0a\x05part6\x18\x06\
    \x20\x01\x28\x0b2\x14.p13.self.SHOUT.SendR\x05part6\x125\x0a\x05part7\x18\x07\x20\x01\x28\x0b2\
    \x1f.p13.self.SHOUT.Send.lowerCamelR\x05part72c\x0a\x06Result\x12\x26\x0a\x04Echo\x12\x0e.p13.\
    self.Root\x1a\x0e.p13.self.Root\x121\x0a\x04Kind\x12\x0f.p13.self.Super\x1a\x14.google.protobu\
    f.Any\x28\x010\x01\
    \x0a\x84\x05\x0a\x08p6.proto\x12\x02p6\x1a\x1cgoogle/protobuf/struct.proto\x22\xc8\x02\x0a\
    \x03Vec\x12\x13\x0a\x03i32\x18\x03\x20\x01\x28\x04\x3a\x018R\x03i32\x12\x1f\x0a\x06decode\x18\
    \x01\x20\x01\x28\x08\x3a\x05falseH\x00R\x06decode\x12\x16\x0a\x04Self\x18\x04\x20\x02\x28\x09\
    \x3a\x02\x00\x27R\x04Self\x12\x2d\x0a\x05match\x18\x08\x20\x03\x28\x0b2\x17.google.protobuf.St\
    ructR\x05match\x12\x28\x0a\x05yield\x18\x06\x20\x03\x28\x0b2\x12.p6.Vec.YieldEntryR\x05yield\
    \x1a8\x0a\x0aYieldEntry\x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x0dR\x03key\x12\x14\x0a\x05valu\
    e\x18\x02\x20\x01\x28\x11R\x05value\x3a\x028\x01\x22Y\x0a\x05SHOUT\x12\x0b\x0a\x07SHOUT_1\x10\
    \x00\x12\x12\x0a\x0aSHOUT_KIND\x10\xff\xff\xff\xff\x07\x12\x15\x0a\x08SHOUT_AB\x10\xff\xff\
    \xff\xff\xff\xff\xff\xff\xff\x01\x12\x18\x0a\x0bSHOUT_MATCH\x10\x80\x80\x80\x80\xf8\xff\xff\
    \xff\xff\x01B\x05\x0a\x03use\x22\x25\x0a\x04Root\x12\x1d\x0a\x05part1\x18\x01\x20\x01\x28\x0b2\
    \x07.p6.VecR\x05part1\x2aV\x0a\x04Self\x12\x19\x0a\x0cSELF__HIDDEN\x10\x80\x80\x80\x80\xf8\
    \xff\xff\xff\xff\x01\x12\x0b\x0a\x07SELF__1\x10\x01\x12\x16\x0a\x09SELF_INTO\x10\xff\xff\xff\
    \xff\xff\xff\xff\xff\xff\x01\x12\x0e\x0a\x0aSELF_CLONE\x10\x02\x2aI\x0a\x06Result\x12\x0e\x0a\
    \x0aRESULT_A_B\x10\x00\x12\x17\x0a\x0aRESULT_URL\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\
    \x12\x16\x0a\x0eRESULT_FOO_BAR\x10\x01\x1a\x02\x08\x012A\x0a\x07HashMap\x12\x1a\x0a\x04Echo\
    \x12\x08.p6.Root\x1a\x08.p6.Root\x12\x1a\x0a\x06decode\x12\x07.p6.Vec\x1a\x07.p6.Vec\
    \x0a\xd0\x13\x0a\x0cshapes.proto\x12\x06shapes\x1a\x19google/protobuf/any.proto\x22\xc7\x01\
    \x0a\x03Job\x12\x1d\x0a\x08attempts\x18\x01\x20\x02\x28\x05\x3a\x013R\x08attempts\x12\x23\x0a\
    \x05level\x18\x02\x20\x02\x28\x0e2\x0d.shapes.LevelR\x05level\x12\x19\x0a\x05queue\x18\x03\
    \x20\x02\x28\x09\x3a\x03a\x22bR\x05queue\x121\x0a\x05alarm\x18\x04\x20\x01\x28\x0e2\x0d.shapes\
    .Level\x3a\x08CRITICALB\x02\x18\x01R\x05alarm\x12.\x0a\x07payload\x18\x05\x20\x01\x28\x0b2\
    \x14.google.protobuf.AnyR\x07payload\x22z\x0a\x05Queue\x12\x2b\x0a\x04jobs\x18\x01\x20\x03\
    \x28\x0b2\x17.shapes.Queue.JobsEntryR\x04jobs\x1aD\x0a\x09JobsEntry\x12\x10\x0a\x03key\x18\
    \x01\x20\x01\x28\x09R\x03key\x12\x21\x0a\x05value\x18\x02\x20\x01\x28\x0b2\x0b.shapes.JobR\
    \x05value\x3a\x028\x01\x22\x98\x02\x0a\x06Filter\x12\x2a\x0a\x07negated\x18\x01\x20\x01\x28\
    \x0b2\x0e.shapes.FilterH\x00R\x07negated\x12\x1c\x0a\x08constant\x18\x02\x20\x01\x28\x08H\x00R\
    \x08constant\x12\x20\x0a\x03all\x18\x03\x20\x03\x28\x0b2\x0e.shapes.FilterR\x03all\x12/\x0a\
    \x05named\x18\x04\x20\x03\x28\x0b2\x19.shapes.Filter.NamedEntryR\x05named\x12\x1f\x0a\x04rows\
    \x18\x05\x20\x03\x28\x0b2\x0b.shapes.RowR\x04rows\x1aH\x0a\x0aNamedEntry\x12\x10\x0a\x03key\
    \x18\x01\x20\x01\x28\x09R\x03key\x12\x24\x0a\x05value\x18\x02\x20\x01\x28\x0b2\x0e.shapes.Filt\
    erR\x05value\x3a\x028\x01B\x06\x0a\x04kind\x22\xd9\x03\x0a\x03Row\x12\x82\x01\x0aCa_field_whos\
    e_name_is_far_longer_than_the_two_bytes_of_an_empty_row\x18\x01\x20\x01\x28\x05R5aFieldWhoseNa\
    meIsFarLongerThanTheTwoBytesOfAnEmptyRow\x12\xdc\x01\x0aIanother_field_whose_name_is_far_longe\
    r_than_the_two_bytes_of_an_empty_row\x18\x02\x20\x03\x28\x0b2L.shapes.Row.AnotherFieldWhoseNam\
    eIsFarLongerThanTheTwoBytesOfAnEmptyRowEntryR\x3banotherFieldWhoseNameIsFarLongerThanTheTwoByt\
    esOfAnEmptyRow\x1an\x0a\x40AnotherFieldWhoseNameIsFarLongerThanTheTwoBytesOfAnEmptyRowEntry\
    \x12\x10\x0a\x03key\x18\x01\x20\x01\x28\x09R\x03key\x12\x14\x0a\x05value\x18\x02\x20\x01\x28\
    \x09R\x05value\x3a\x028\x01\x22J\x0a\x05Step1\x12\x23\x0a\x04next\x18\x01\x20\x01\x28\x0b2\
    \x0d.shapes.Step2H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\
    \x06\x0a\x04kind\x22J\x0a\x05Step2\x12\x23\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0d.shapes.Ste\
    p3H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\
    \x22J\x0a\x05Step3\x12\x23\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0d.shapes.Step4H\x00R\x04next\
    \x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22J\x0a\x05Step4\
    \x12\x23\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0d.shapes.Step5H\x00R\x04next\x12\x14\x0a\x04te\
    xt\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22J\x0a\x05Step5\x12\x23\x0a\x04nex\
    t\x18\x01\x20\x01\x28\x0b2\x0d.shapes.Step6H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\
    \x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22J\x0a\x05Step6\x12\x23\x0a\x04next\x18\x01\x20\x01\
    \x28\x0b2\x0d.shapes.Step7H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\
    \x04textB\x06\x0a\x04kind\x22J\x0a\x05Step7\x12\x23\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0d.s\
    hapes.Step8H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\
    \x04kind\x22J\x0a\x05Step8\x12\x23\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0d.shapes.Step9H\x00R\
    \x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22K\x0a\
    \x05Step9\x12\x24\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0e.shapes.Step10H\x00R\x04next\x12\
    \x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22L\x0a\x06Step10\
    \x12\x24\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0e.shapes.Step11H\x00R\x04next\x12\x14\x0a\x04t\
    ext\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22L\x0a\x06Step11\x12\x24\x0a\x04n\
    ext\x18\x01\x20\x01\x28\x0b2\x0e.shapes.Step12H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\
    \x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22L\x0a\x06Step12\x12\x24\x0a\x04next\x18\x01\
    \x20\x01\x28\x0b2\x0e.shapes.Step13H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\
    \x00R\x04textB\x06\x0a\x04kind\x22L\x0a\x06Step13\x12\x24\x0a\x04next\x18\x01\x20\x01\x28\x0b2\
    \x0e.shapes.Step14H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\
    \x06\x0a\x04kind\x22L\x0a\x06Step14\x12\x24\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0e.shapes.St\
    ep15H\x00R\x04next\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\
    \x22L\x0a\x06Step15\x12\x24\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0e.shapes.Step16H\x00R\x04ne\
    xt\x12\x14\x0a\x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22L\x0a\x06Step\
    16\x12\x24\x0a\x04next\x18\x01\x20\x01\x28\x0b2\x0e.shapes.Step17H\x00R\x04next\x12\x14\x0a\
    \x04text\x18\x02\x20\x01\x28\x09H\x00R\x04textB\x06\x0a\x04kind\x22\x08\x0a\x06Step17\x2a\x2c\
    \x0a\x05Level\x12\x07\x0a\x03LOW\x10\x01\x12\x08\x0a\x04HIGH\x10\x02\x12\x0c\x0a\x08CRITICAL\
    \x10\x02\x1a\x02\x10\x012Y\x0a\x06Result\x12\x26\x0a\x04Echo\x12\x0e.shapes.Filter\x1a\x0e.sha\
    pes.Filter\x12\x27\x0a\x04Walk\x12\x0d.shapes.Step1\x1a\x0b.shapes.Job\x22\x03\x88\x02\x01";
