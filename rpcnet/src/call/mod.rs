//! The definition of a call, independent of how it is transported.
//!
//! A service's contract consists of its [`Method`]s and their [`Signature`](signature::Signature)s. A client describes
//! a call as a [`UnaryCall`] or a [`StreamingCall`] and gets a [`Response`]. On the server, a [`Context`] contains the
//! properties of the call for the handler, and a [`Reply`] ends the call.

mod announcement;
mod budget;
pub(crate) mod cause;
mod connection_data;
mod context;
pub(crate) mod credentials;
mod credit;
mod debug;
mod decoded;
mod error_name;
pub(crate) mod error_traits;
mod extensions;
mod failed_attempts;
mod handler_error;
mod message_counts;
mod metadata;
mod method;
mod outcome;
mod outgoing;
pub(crate) mod owner;
pub(crate) mod pace;
mod peer_identity;
mod queue;
mod race;
mod reply;
mod response;
pub(crate) mod retry;
pub(crate) mod returned;
pub(crate) mod sent_error;
pub(crate) mod signature;
mod streaming;
mod streams;
pub(crate) mod ticket;
pub(crate) mod time_spent;
mod timeline;
mod user;
pub(crate) mod visits;

pub(crate) use announcement::Forwarding;
pub(crate) use budget::{
    BATCH_BYTES, BUDGET_STEP_BYTES, Backlog, ByteBudget, Demand, Reader, ResponseBudget, Room, WindowMemory,
};
pub(crate) use connection_data::ConnectionData;
pub(crate) use context::{CallerHandle, CallsBack, CancelHandle, Origin, ReusableContext};
pub use context::{Context, ScopedFuture};
pub use credentials::{Credentials, HttpRequest};
pub(crate) use credit::SendCredit;
pub(crate) use debug::debug_fields;
#[cfg(feature = "json")]
pub(crate) use decoded::depth_max;
pub(crate) use decoded::{ClientMemory, ReservedMemory, decode_counted};
pub(crate) use extensions::Extensions;
pub use failed_attempts::FailedAttempts;
pub use handler_error::{ErrorMessage, HandlerError};
pub(crate) use message_counts::{CountedMessages, MessageCounts};
pub use metadata::{CapturedMetadata, Metadata};
pub use method::{Method, MethodKind, ServiceDescriptor};
pub(crate) use method::{MethodMap, is_probe, method_id};
pub use outcome::{CallError, CallResult, MethodResult};
pub(crate) use outgoing::Encode;
pub use outgoing::{AnyRequest, Raw, StreamingCall, UnaryCall};
pub(crate) use outgoing::{
    AttemptCount, Callee, TIMEOUT_MAX, deadline_exceeded, expired_in_interceptor, expired_unsent,
};
pub use peer_identity::PeerIdentity;
#[cfg(tcp)]
pub(crate) use peer_identity::PeerProcess;
pub(crate) use peer_identity::{is_pattern, is_uri};
pub(crate) use queue::{Closed, MessageQueue, Part, Recipient, Shortcut};
pub use race::race;
pub use reply::Reply;
pub use response::Response;
pub use retry::Verdict;
pub use streaming::{FallibleRequests, Requests, Streaming, fallible_requests};
pub(crate) use streams::{CallStreams, StreamingHandler, call_cancelled};
pub use timeline::{Phase, Timeline};
pub use user::User;
