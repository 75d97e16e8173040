//! The definition of a call, for any transport: methods and services, metadata, the handler's context, interceptors,
//! schemas and metrics.
//!
//! Uses `sys` and `wire`.
//!
//! Offers the types that users and all later folders pass around. A service's contract consists of its [`Method`]s. A
//! client describes a [`UnaryCall`] or a [`StreamingCall`], and gets a [`Response`]. On the server, a [`Service`] runs
//! the handler, a [`Context`] contains the properties of the call, and a [`Reply`] ends it.
//!
//! The rest of the crate uses `reflection` through `reflection::internal`. Without that feature, files of empty types
//! replace it and `schema`.
//!
//! # Interceptors
//!
//! The types of interceptors, services and channels are known at compile time, so `call/interceptors/compose` needs no
//! boxes. `call/service/intercepted` wraps a service, and `channel/intercepted` a channel. A client's stream outlives
//! the function that starts it, so its interceptors are a future of their own, which is polled with the stream.
//! Interceptors of attempts work in the same way, because `session/calling/` does not know their types.
//!
//! `call/extensions` holds the typed values that interceptors add to a call. They reach the handler in its `Context`,
//! together with changed metadata.

mod announcement;
mod budget;
mod byte_stream;
mod cause;
mod context;
mod credentials;
mod credit;
mod debug;
mod decoded;
mod disclosure;
mod error_name;
mod error_traits;
mod extensions;
mod handler_error;
pub mod interceptors;
mod lifecycle;
mod log_text;
mod message_counts;
mod metadata;
mod method;
#[cfg(feature = "metrics")]
pub mod metrics;
mod outcome;
mod outgoing;
mod owner;
mod pace;
mod peer;
mod peer_identity;
mod queue;
#[cfg(feature = "reflection")]
pub mod reflection;
mod reply;
mod response;
mod retry;
mod returned;
#[cfg_attr(not(feature = "reflection"), path = "without_schema.rs")]
mod schema;
mod sent_error;
mod service;
mod signature;
mod streaming;
mod streams;
mod time_spent;
mod timeline;
mod user;
mod visits;
#[cfg(not(feature = "reflection"))]
pub(crate) mod reflection {
    #[path = "disabled.rs"]
    pub(crate) mod internal;
}

pub use byte_stream::{ByteStream, WrittenBytes};
pub use context::{Context, ScopedFuture};
pub use credentials::{Credentials, HttpRequest};
pub use disclosure::SendErrorTexts;
pub use error_traits::{ClassifiedError, Implemented, NotImplemented, RegisterErrors, register as register_error};
pub use handler_error::{ErrorMessage, HandlerError, OrInternal};
pub use lifecycle::NotReady;
pub use log_text::without_values;
pub use metadata::{CapturedMetadata, Metadata};
pub use method::{Method, MethodKind, ServiceDescriptor};
pub use outcome::{CallError, CallResult, MethodResult};
pub use outgoing::{AnyCall, AnyRequest, Raw, StreamingCall, UnaryCall};
pub use peer::Carrier;
pub use peer_identity::PeerIdentity;
pub use reply::Reply;
pub use response::Response;
pub use retry::Verdict;
pub use returned::{Classified, Classify, Declared, DeclaredError, NoError, NotResult, Plain, ReturnType};
#[cfg_attr(not(feature = "reflection"), allow(unreachable_pub, reason = "generated code then names no schema"))]
pub use schema::{Described, Schema};
pub use sent_error::{Detected, Named, OtherError, Replace, replace, replace_items};
pub use service::{
    EncodedCall, InterceptedService, Service, Serving, Shared,
    supertraits::{self, Serve, ServiceTrait, Supertraits},
};
pub use signature::{AroundStream, Checked, ErrorOf, MethodOf, OutputOf, OwnStream, Signature};
pub use streaming::{FallibleRequests, Requests, Streaming, fallible_requests};
pub use timeline::{Phase, Timeline};
pub use user::User;
pub use visits::{FAR_APART, Fate, PastVisit, Visits};

pub(crate) use announcement::{Forwarding, NamedWorker};
pub(crate) use budget::{
    BATCH_BYTES, BUDGET_STEP_BYTES, Backlog, ByteBudget, Demand, Reader, ResponseBudget, Room, WindowMemory,
};
pub(crate) use cause::{Cause, panic_text};
pub(crate) use context::{CallerHandle, CallsBack, CancelHandle, Origin, ReusableContext};
pub(crate) use credentials::AUTHORIZATION;
#[cfg(websocket)]
pub(crate) use credentials::find_cookie;
pub(crate) use credit::SendCredit;
pub(crate) use debug::debug_fields;
#[cfg(feature = "json")]
pub(crate) use decoded::depth_max;
pub(crate) use decoded::{ClientMemory, DecodingWait, ReservedMemory, decode_counted};
pub(crate) use disclosure::{for_caller, late_failure, time_report_for_caller, without_names};
pub(crate) use extensions::ConnectionData;
pub(crate) use extensions::Extensions;
pub(crate) use handler_error::io_error;
#[cfg(any(feature = "reflection", feature = "tcp"))]
pub(crate) use lifecycle::UnfinishedGuard;
pub(crate) use lifecycle::{CountGuard, Lifecycle, ServerPhase, Unfinished};
pub(crate) use message_counts::{CountedMessages, MessageCounts};
pub(crate) use method::{MethodMap, is_probe, method_id};
pub(crate) use outgoing::{Callee, Encode, TIMEOUT_MAX, deadline_exceeded, expired_unsent};
pub(crate) use owner::{CallOwner, LoginHistory, OWNER, StreamOwner, needs_login};
pub(crate) use owner::{SLOT_KEPT_FOR, TICKET, TICKET_ONLY, ticket_in};
pub(crate) use pace::{Pace, Turn};
pub(crate) use peer::{Link, NO_ADDR, PeerKey, canonical};
#[cfg(tcp)]
pub(crate) use peer_identity::PeerProcess;
pub(crate) use peer_identity::{is_pattern, is_uri};
pub(crate) use queue::{Closed, MessageQueue, Part, Recipient, Shortcut};
pub(crate) use retry::resumes;
pub(crate) use schema::CalledSchema;
pub(crate) use sent_error::Replaced;
pub(crate) use service::{
    SendItems, Workers, intercept, response_frames,
    supertraits::{Inheritance, Provide},
};
pub(crate) use signature::{ArgumentsOf, EncodeItem, RequestOf, RequestTypes, WireOutcome};
pub(crate) use streams::{CallStreams, StreamingHandler, call_cancelled};
pub(crate) use time_spent::{RESPONSE_MS_MAX, WaitingCall, report as report_time_spent, report_queued};
pub(crate) use visits::StreamProgress;
