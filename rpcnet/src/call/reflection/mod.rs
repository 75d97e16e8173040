//! Descriptions of services, the checks that use them, and the reflection service. Requires the default feature
//! `reflection`.
//!
//! [`ServerBuilder::reflection`](crate::ServerBuilder::reflection) adds the reflection service to a server.
//! [`ReflectionClient`] calls it, and so does the CLI command `rpcnet describe`.
//!
//! # Descriptions
//!
//! Lock files, `rpcnet describe`, the OpenAPI document and generated clients use the description of a service. It needs
//! no derive besides serde's: rpcnet describes a type by observing its `Deserialize` and `Serialize` implementations.
//!
//! The attributes `tag`, `flatten` and `untagged` hide the structure of a type. With the feature `schemars`, rpcnet
//! takes the hidden parts from `schemars::JsonSchema`, if the whole type of the argument, response, stream item or
//! error implements it. Adding the derive is a compatible change.
//!
//! | type | described without `JsonSchema` | with `JsonSchema` |
//! |---|---|---|
//! | enum with `tag` | the tag, and the names of the variants unless one has `#[serde(other)]` | everything |
//! | enum with `tag` and `content` | everything but the named fields of variants | everything |
//! | `untagged`, `flatten` | the name of the type | everything |
//! | doc comments of types, fields and variants | missing | included |
//!
//! If another crate defines a hidden type, copy the definition, and derive `JsonSchema` for the copy. Name the copy in
//! `#[schemars(with = "…")]` on a field, or in `DescribedAs` for an argument or a response.
//!
//! Generated clients use their language's own types for times, UUIDs, decimals, URLs, IP addresses and sets, and can
//! also send the form on the wire, which is mostly text. A set is a `Set` in TypeScript, and a `set` in Python if its
//! items are hashable. An enum with `serde_repr` is a `Literal` or a union of its numbers. Python can also send an
//! `IntEnum` for such an enum, and the result of `urlsplit` or `urlparse` for a `Url`. A call fails if Python sends a
//! `datetime` without a time zone where Rust needs the zone.
//!
//! ## Opaque parts
//!
//! A part that is not described is *opaque*. Generated clients pass it on unchanged, as `object` or `unknown`, and the
//! lock cannot judge its changes. [`ServiceDescription::warnings`] lists the opaque parts, each with a remedy.
//! `rpcnet describe`, `rpcnet gen` and the lock's test print these warnings.
//!
//! rpcnet also passes sample values through each type, and checks the output against the description. A part becomes
//! opaque if it is written in another form than it is read, as with `rust_decimal::serde::float`, or if its JSON Schema
//! lacks a field that the type reads.
//!
//! ## Limits of descriptions
//!
//! Suppose that `User` has a required field of the type `Email`, which accepts only your company's addresses. No sample
//! is a valid `Email`, so rpcnet can create neither an `Email` nor a `User`, and cannot see how they are written. Calls
//! work, but the descriptions of these types are less exact:
//!
//! - They are not checked against the written form, so `rename(serialize = …)` is not seen.
//! - Their optional fields are described as possibly missing. Without `JsonSchema`, this also applies to all fields
//!   after the `Email`, and a warning names that field.
//! - Within the parts that `tag`, `untagged` and `flatten` hide, nested options are described as one option, sets as
//!   lists, and map keys as text or 64-bit integers.
//!
//! These limits apply to all types:
//!
//! - Within hidden parts, a decimal or a type of jiff or time whose JSON Schema is `String` stays a plain text.
//! - Directly within a newtype, `DateTime<Utc>` is described like `DateTime<FixedOffset>`.
//! - Fields with `skip_deserializing` are not described.
//! - The aliases of a field are unknown if its type occurs only within hidden parts. The lock's test then reports a
//!   rename with `#[serde(alias)]` as a breaking change, and `rpcnet call` sends an unknown name with a warning.
//! - serde cannot decode `i128` and `u128` within `tag`, `flatten` or `untagged`.
//! - Generating a client fails for an untagged enum whose variants only Rust can tell apart, such as a `Uuid` before a
//!   `String`. Tagged variants can precede an untagged variant that keeps unknown values.
//! - A JSON Schema shows the declared type of a field, even if `#[serde(with)]` writes another type. rpcnet checks the
//!   schema with samples, and warns if no sample deserializes. A type that validates its values can cause this warning
//!   too.
//! - If two types have the same name, the first type in the trait keeps the name, and the second is named by its path.
//!   A warning says so, because reordering the methods would swap the two names in generated code.
//!
//! # Fields that do not arrive
//!
//! A type may write other fields than it reads. If a field would be lost in these places, the server does not start,
//! [`InProcess`](crate::InProcess) fails each call, and the lock's test fails:
//!
//! | field | is refused in |
//! |---|---|
//! | with `skip_serializing` | requests; responses only if the client [implements the trait](macro@crate::service#existing-traits) |
//! | a text that is written as stars or as "redacted" | requests; responses only if the client implements the trait |
//! | with `skip_deserializing` | responses and errors |
//! | an optional field with `rename(serialize = …)`, and no `alias` for that name | requests, responses and errors |
//!
//! Use a type without the attribute, or `#[serde(skip)]` if the value should not be sent. The service's option
//! `accept_loss("Type.field")` permits the loss.
//!
//! Other one-sided fields, and variants with `skip_serializing` or a one-sided `rename`, cause a warning from the
//! server, the lock's test and `rpcnet describe`. `accept_loss` also silences that warning.
//!
//! The check uses [samples](#limits-of-descriptions), and does not look into [opaque parts](#opaque-parts). A server
//! with `panic = "abort"` leaves the check to the lock's test, because a type may panic for a sample. serde does not
//! reveal `#[serde(skip)]`, or `skip_deserializing` on a variant. If a handler returns a variant with `skip`, the
//! server logs it.
//!
//! # The lock file
//!
//! `#[rpcnet::service(lock = "schema.lock")]` generates a test that compares the service with the file, and adds
//! compatible changes to the file. If the environment variable `CI` is set, the test writes nothing, and fails if the
//! file is outdated. `RPCNET_LOCK=write` accepts breaking and uncertain changes, for both `cargo test` and
//! `rpcnet-gen`.
//!
//! - The path is relative to the crate's root. Several services can share a file.
//! - The test needs the feature `reflection`, at least in `[dev-dependencies]`.
//! - `rpcnet sync` writes the file through this test. It needs the table `[package.metadata.rpcnet]` in the
//!   `Cargo.toml` of the crate with the trait. Its first run in a workspace builds that crate's dependencies again.
//! - `rpcnet-gen` reports an incompatible change of the trait as an error, as the macro does.
//! - Methods that `#[cfg]` excludes keep their locked version.
//! - The file also records timeouts, how streams resume, `allow` and `no_cancel`, for generated code. The test accepts
//!   changes of these options. It warns about each `allow` and `no_cancel` that a file of rpcnet 0.2.5 or earlier
//!   lacks.
//! - If the file only lacks details, for example after an update of rpcnet, the test in CI prints a warning and passes.
//!   To enforce the details, run the test without the variable `CI`, and then `git diff --exit-code`.
//!
//! ## Uncertain changes
//!
//! The lock compares the output of one version with the input of the other, in both directions. So it also notices a
//! new `skip_serializing_if` or `rename(serialize = …)`. If the lock cannot judge a change, the test fails until you
//! accept the change:
//!
//! | uncertain change | check that |
//! |---|---|
//! | an opaque part replaces another type, or is replaced | both types have the same encoding |
//! | a type takes the place of another type that still exists, as when two newtypes swap places | the value keeps its meaning |
//! | an enum with `serde_repr` gains or loses a value | the other variants keep their numbers |
//! | a name passes to another type of the same name | programs that use generated code follow |
//! | a field of a request is removed, or a variant of an enum with `#[serde(other)]` | no client still needs the value |
//! | a field is no longer written | no client reads the field |
//! | a list becomes a set | duplicates and the order do not matter |
//! | an `Option` becomes a "double option", or gets a default other than `None` | old clients omit the field only when they mean the new default |
//! | a text has another type, whose format is unknown | both types have the same format |
//! | an untagged variant could take the values of a later variant | it does not; otherwise move it to the end |
//! | a new field follows a validated value or a tagged enum, without `JsonSchema` | the field has a default |
//!
//! For an example of the last row, add `age: u8` after `email: Email`, where `Email` validates its text. rpcnet learns
//! whether a field has a default by decoding a sample without the field. Here, decoding already fails at the sample for
//! `email`. Derive `JsonSchema` for the struct to get a certain answer.
//!
//! The lock cannot see a change of meaning with the same form: seconds that become milliseconds, another default value,
//! a stricter validation, or reordered variants with `serde_repr`. Nor can it see changes within a part that is opaque
//! in both versions. The test and `rpcnet schema check` warn of each opaque part, whether or not it has changed.
//!
//! # Comparison at run time
//!
//! If both have this feature, client and server compare their versions of a service, even if the server does not have
//! the reflection service. A call that would lose data, or that could never succeed, fails with
//! [`ErrorKind::UnknownMethod`](crate::ErrorKind::UnknownMethod) without running, and the error describes the
//! difference. If the server cannot deserialize the arguments, the kind is `Serialization` instead. The other methods
//! fail only for values that the receiver does not know.
//!
//! A client with another version of a service sends its description before its first call on a connection. Calls wait
//! for the comparison, usually for one round trip, and at most until their deadline. Both sides log the differences
//! once for each version. The first call of a program also waits while the program describes its types. Generated
//! Python and TypeScript clients compare versions too.
//!
//! The comparison does not replace the lock. Comparisons use at most 5% of one core of the server, with bursts of
//! 0.5 s. If the server refuses a comparison, calls proceed unchecked. A comparison bypasses interceptors and needs no
//! permission, and its response contains only names that the client has sent. Nothing is compared for in-process calls,
//! or for calls to handlers in Python or TypeScript.
//!
//! ## Renamed and unknown values
//!
//! - If an `Option` field is removed and another `Option` field with the same structure is added, rpcnet assumes a
//!   rename and refuses the calls. For arguments, rpcnet assumes a rename even if the types differ, but refuses only
//!   calls with a value for the argument. Keep the old field or argument until all clients are updated.
//! - Without this feature on both sides, rounded numbers are not detected, and a renamed `Option` field arrives as
//!   `None`. A renamed `Option` field within `flatten`, `untagged` or a tagged enum also arrives as `None`. Renamed
//!   arguments are always detected.
//! - With `#[serde(deny_unknown_fields)]`, calls fail whenever the sender knows a newer field.
//! - In enums with `tag` and `content`, and within `flatten`, `untagged` or a tagged enum, `#[serde(other)]` accepts
//!   only variants without data.
//! - A flattened `serde_json::Map` keeps the unknown fields of a record, including binary data. The map cannot hold
//!   integers beyond 64 bits, or maps whose keys are not text: such a field fails the call. The map turns infinity, NaN
//!   and `Some(None)` into `null`.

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
