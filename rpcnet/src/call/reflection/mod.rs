//! The reflection service, which describes the services of a server. Requires the default feature `reflection`.
//!
//! [`ServerBuilder::reflection`](crate::ServerBuilder::reflection) adds it to a server. [`ReflectionClient`] calls it,
//! and so does the CLI command `rpcnet describe`.
//!
//! The descriptions need no derive besides serde's: a type is described by observing its `Deserialize` implementation.
//! The attributes `tag`, `flatten` and `untagged` hide the structure of a type. With the feature `schemars`, these
//! parts and the doc comments of types are taken from `schemars::JsonSchema`, if the type of the argument, response or
//! error implements it. Otherwise they are opaque, and [`ServiceDescription::warnings`] lists them.
//!
//! With this feature, client and server also compare their versions of a service, even if the server does not have the
//! reflection service. A call that would lose data fails with
//! [`ErrorKind::UnknownMethod`](crate::ErrorKind::UnknownMethod) instead, and its error describes the difference.
//!
//! A server also does not start if serde skips or masks a field on one side only, so that it is lost in the client. The
//! service's option `accept_loss("Type.field")` permits such a field.

mod check;
mod comparisons;
#[cfg(feature = "schemars")]
mod described_as;
mod describer;
#[cfg(feature = "schemars")]
pub(crate) mod detect;
mod differences;
mod lock;
mod registry;
mod usage;

/// The interface for the rest of the crate. Without the feature `reflection`, `disabled.rs` replaces it.
pub(crate) mod internal {
    pub(crate) use super::{
        check::{Check, Comparison, ComparisonTask, ServerSchemas},
        differences::COMPARE,
        registry::Registry,
        usage::CallerUsage,
    };
    pub use super::{
        describer::Describer,
        lock::{LockError, check_lock, read_lock, schema_lock},
    };
}

use std::sync::Arc;

use serde::{Deserialize, Serialize};

#[cfg(feature = "schemars")]
pub use described_as::DescribedAs;
pub use rpcnet_schema::{
    EnumRepresentation, Field, Fields, MethodDescription, Native, OTHER_VARIANTS, Primitive, ServiceDescription, Type,
    TypeDefinition, TypeDetails, Variant,
};

use crate::{Service, call::schema::Schema};
use registry::Registry;

/// The name of the reflection service.
const REFLECTION_SERVICE: &str = "rpcnet.Reflection";

/// Describes a service without a server, for example to [compare](ServiceDescription::breaking_changes) it with an
/// earlier version in a test.
///
/// ```
/// # mod greeting {
/// #[rpcnet::service]
/// pub trait Greeting {
///     async fn greet(&self, name: String) -> Result<String, String>;
/// }
/// # }
/// # use greeting::*;
/// # struct MyGreeting;
/// # impl Greeting for MyGreeting {
/// #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
/// # }
/// let greeting = rpcnet::reflection::describe::<GreetingServer<MyGreeting>>();
/// assert_eq!(greeting.methods[0].arguments[0].name, "name");
/// ```
pub fn describe<S: Service>() -> ServiceDescription {
    let description = S::schema().and_then(Schema::complete);
    description.cloned().unwrap_or_else(|| ServiceDescription::new(S::DESCRIPTOR.name(), ""))
}

/// The service `rpcnet.Reflection`, which describes the services of a server and counts their calls.
#[rpcnet_macros::service(name = "rpcnet.Reflection", crate = "crate")]
pub trait Reflection {
    /// Returns the names of the server's services.
    #[rpc(idempotent, timeout = "5s")]
    async fn services(&self) -> Result<Vec<String>, ReflectionError>;

    /// Describes a service.
    #[rpc(idempotent, timeout = "5s")]
    async fn describe(&self, service: String) -> Result<ServiceDescription, ReflectionError>;

    /// Returns how often each method was called since the server was started, with a separate count for callers that
    /// have another version of the method.
    #[rpc(idempotent, timeout = "5s", rename = "usage")]
    async fn usage_by_caller_schema(&self) -> Result<Usage, ReflectionError>;
}

/// The calls that a server has received since it was started. Before you remove a method or an argument, check whether
/// it is still in use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Usage {
    /// The time since the server was started, in seconds.
    pub uptime_seconds: u64,
    /// The calls of each method, in the order in which the services declare them. Each method has an entry for
    /// [`CallerSchema::Matches`], and one for each other [`CallerSchema`] with at least one call.
    pub methods: Vec<MethodUsage>,
}

/// The calls of a method by all callers with the same [`CallerSchema`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MethodUsage {
    /// The full name of the method, such as `Greeting.greet`.
    pub method: String,
    /// How the callers' version of the method compares with the server's.
    pub schema: CallerSchema,
    /// The number of calls. Calls that were refused because of a limit may be included.
    pub calls: u64,
    /// The time since the last call in seconds, or `None` if there was none.
    pub last_call_seconds_ago: Option<u64>,
}

/// A caller's version of a method, compared with the server's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum CallerSchema {
    /// The arguments, the response and all of their types are the same.
    Matches,
    /// The arguments, the response or their types differ. The versions may still be compatible.
    Differs,
    /// The server does not know the caller's version. The caller may use JSON, lack the feature `reflection`, make only
    /// raw calls on its connection, or not have described its version yet.
    Unknown,
}

impl CallerSchema {
    /// Returns the name that the value has in JSON, such as `matches`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Matches => "matches",
            Self::Differs => "differs",
            Self::Unknown => "unknown",
        }
    }
}

/// The error of the reflection service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ReflectionError {
    /// The server has no service of this name.
    #[error("the server has no service `{0}`")]
    UnknownService(String),
}

/// Returns the reflection service. `registry` returns the registry of its server while the server exists.
pub(crate) fn server(registry: impl Fn() -> Option<Arc<Registry>> + Send + Sync + 'static) -> impl Service {
    ReflectionServer::new(Handler(Box::new(registry)))
}

struct Handler(Box<dyn Fn() -> Option<Arc<Registry>> + Send + Sync>);

impl Reflection for Handler {
    async fn services(&self) -> Result<Vec<String>, ReflectionError> {
        let registry = self.0();
        let services = registry.iter().flat_map(|registry| registry.services.iter().flatten());
        Ok(services.map(|service| service.descriptor.name().to_owned()).collect())
    }

    async fn describe(&self, service: String) -> Result<ServiceDescription, ReflectionError> {
        let description = self.0().and_then(|registry| registry.find(&service)?.schema?.complete());
        description.cloned().ok_or(ReflectionError::UnknownService(service))
    }

    async fn usage_by_caller_schema(&self) -> Result<Usage, ReflectionError> {
        let usage = self.0().map(|registry| (registry.started_at.elapsed().as_secs(), registry.usage()));
        let (uptime_seconds, methods) = usage.unwrap_or_default();
        Ok(Usage { uptime_seconds, methods })
    }
}
