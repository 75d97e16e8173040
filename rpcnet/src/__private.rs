//! Items that generated code refers to. Not part of the public API.
//!
//! rpcnet-macros always has the same version as rpcnet.

pub use core::{
    clone::Clone,
    fmt::{Debug, Formatter, Result as FmtResult},
    future::Future,
    marker::{Send, Sync},
    option::Option,
    result::Result,
    time::Duration,
};
pub use std::{convert::Into, sync::Arc};

pub use futures::FutureExt;

#[cfg(feature = "schemars")]
pub use crate::reflection::detect::WithoutJsonSchema;
#[cfg(feature = "reflection")]
pub use crate::reflection::internal::{Describer, Schema};
pub use crate::{
    __declared as declared, __describe as describe, __forward as forward, __lock as lock,
    __register_errors as register_errors, BlockingCallResult, BlockingRequests, BlockingResponses, CallError,
    CallResult, CapturedMetadata, Client, ClientConfig, Metadata, Method, MethodResult, PlainBlockingResponses,
    PlainResponseStream, Requests, ResponseStream, RpcError, ServerConfig, ServiceDescriptor, StreamingCallResult,
    Target,
    call::{
        error_traits::{Implemented, NotImplemented, RegisterErrors, register as register_error},
        returned::{Classified, Declared, NoError, NotResult, Plain, ReturnType},
        signature::{AroundStream, Checked, ErrorOf, OutputOf, OwnStream, Signature},
    },
    channel::{
        Caller, Channel,
        blocking::Blocking,
        plain::received,
        resume::{ResumeCursor, ResumePosition},
    },
    codec::{Wire, advice},
    forward::{Forward, ForwardedCall, ForwardedReply, Route, forward_to, forward_with},
    reflection::internal::{Described, LockError, check_lock},
    service::{EncodedCall, Reply, Service},
};

/// Serves one service until the server stops, or until another process has taken over its port and the calls in flight
/// have ended.
pub async fn serve<S: Service>(service: S, config: ServerConfig) -> Result<(), RpcError> {
    let timeout_max = config.settings().limits.timeout_max;
    let server = crate::Server::builder(config).service(service).start().await?;
    tracing::info!(addr = %server.local_addr(), service = S::DESCRIPTOR.name(), "serving");
    tokio::select! {
        () = server.stopped() => {}
        () = server.port_handed_over() => {
            // A call can last for `timeout_max`. The additional seconds are needed because some calls begin only after
            // this moment, and because the shutdown cancels calls shortly before its timeout.
            server.shutdown(timeout_max + Duration::from_secs(5)).await;
        }
    }
    Ok(())
}
