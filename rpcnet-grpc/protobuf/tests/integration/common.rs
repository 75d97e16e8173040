//! Describes types, and binds them to files.

use proptest::test_runner::{Config, RngSeed, TestRunner};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use rpcnet_protobuf::{BoundMethod, Format, Proto, TranscodeError, bind, generate};
use rpcnet_schema::ServiceDescription;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

pub(crate) type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

pub(crate) const BYTES_MAX: usize = 4 << 20;

/// Gives each type the same derives.
macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        $item
    )*};
}
pub(crate) use types;

/// Returns the description of a service `Shop`, whose method `echo` takes and returns this type.
macro_rules! shop {
    ($Type:ty) => {{
        #[rpcnet::service]
        trait Shop {
            async fn echo(&self, value: $Type) -> Result<$Type, String>;
        }
        struct Handler;
        impl Shop for Handler {
            async fn echo(&self, value: $Type) -> Result<$Type, String> {
                Ok(value)
            }
        }
        [rpcnet::reflection::describe::<ShopServer<Handler>>()]
    }};
}
pub(crate) use shop;

/// Returns a file whose method `Echo` takes and returns the message `M` of these declarations.
pub(crate) fn file(declarations: &str) -> TestResult<Proto> {
    let head = "syntax = 'proto3'; package shop; service Shop { rpc Echo(M) returns (M); }";
    Ok(Proto::parse(&format!("{head} {declarations}"))?)
}

pub(crate) fn runner() -> TestRunner {
    TestRunner::new(Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })
}

pub(crate) fn pack(value: &impl Serialize) -> Vec<u8> {
    let mut packed = Vec::new();
    let mut serializer = rmp_serde::Serializer::new(&mut packed).with_struct_map().with_human_readable();
    value.serialize(&mut serializer).expect("a serializable value");
    packed
}

pub(crate) fn unpack<T: DeserializeOwned>(packed: &[u8]) -> T {
    T::deserialize(&mut rmp_serde::Deserializer::new(packed).with_human_readable()).expect("a value of the type")
}

/// The first method of a file.
pub(crate) struct Echo {
    pub(crate) method: BoundMethod,
    pub(crate) descriptor: MethodDescriptor,
}

impl Echo {
    pub(crate) fn new(proto: &Proto, services: &[ServiceDescription]) -> TestResult<Self> {
        let pool = DescriptorPool::decode(&*proto.descriptor_set())?;
        let descriptor = pool.services().find_map(|service| service.methods().next()).ok_or("no method")?;
        Ok(Self { method: bind(proto, services)?.remove(0), descriptor })
    }

    pub(crate) fn generated(services: &[ServiceDescription]) -> TestResult<Self> {
        Self::new(&Proto::parse(&generate(services, None, None)?)?, services)
    }

    /// Returns the argument that a handler receives.
    pub(crate) fn read<T: DeserializeOwned>(&self, message: &[u8]) -> Result<T, TranscodeError> {
        #[derive(serde::Deserialize)]
        struct Arguments<T> {
            value: T,
        }
        Ok(unpack::<Arguments<T>>(&self.method.arguments(message, Format::Binary, BYTES_MAX)?).value)
    }

    pub(crate) fn read_json<T: DeserializeOwned>(&self, message: Value) -> TestResult<T> {
        Ok(self.read(&DynamicMessage::deserialize(self.descriptor.input(), message)?.encode_to_vec())?)
    }

    pub(crate) fn write(&self, value: &impl Serialize) -> Result<Vec<u8>, TranscodeError> {
        self.method.response(&pack(value), Format::Binary)
    }

    pub(crate) fn write_json(&self, value: &impl Serialize) -> TestResult<Value> {
        Ok(serde_json::from_slice(&self.method.response(&pack(value), Format::Json)?)?)
    }

    /// Checks both directions against the JSON form of a message.
    #[track_caller]
    pub(crate) fn check<T>(&self, value: &T, message: Value) -> TestResult
    where
        T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
    {
        assert_eq!(self.write_json(value)?, message);
        assert_eq!(self.read_json::<T>(message)?, *value);
        Ok(())
    }
}

/// Checks that there is an error with all of these parts.
#[track_caller]
pub(crate) fn fails<T, E: ToString>(result: Result<T, E>, parts: &[&str]) {
    let error = result.err().expect("an error").to_string();
    for part in parts {
        assert!(error.contains(part), "no {part:?} in: {error}");
    }
}

/// Returns a record with a length.
pub(crate) fn record(field: u32, bytes: &[u8]) -> Vec<u8> {
    let mut record = Vec::new();
    prost::encoding::bytes::encode(field, &bytes.to_vec(), &mut record);
    record
}
