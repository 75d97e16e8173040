//! Interfaces for rpcnet's other crates, which always have the same version as rpcnet. Not part of the public API.

/// The types that an implementation of `Channel` needs.
pub mod channel {
    pub use crate::{
        call::{
            AnyCall, AnyRequest, ErrorMessage, FAR_APART, Fate, HttpRequest, PastVisit, Phase, Raw, Response,
            StreamingCall, Timeline, UnaryCall, Verdict, Visits, without_values,
        },
        channel::{
            Availability, Behalf, Halves, Pending, Properties, RawChannel, RequestSink, ResponseReceiver, StreamKey,
            StreamObserver,
        },
        wire::{ABANDONED, Outlook},
    };
}

/// The attempts of a call.
pub mod attempts {
    pub use crate::client::{
        Admission, CallAttempts, Choice, Delivery, Failure, Prospect, RequestSize, Route, Running, Timing, make_call,
        start_stream,
    };
    pub use crate::sys::ClientRuntime;
}

/// Calls of methods that are known only at run time.
pub mod dynamic {
    #[cfg(feature = "json")]
    pub use crate::channel::JsonPosition;
    pub use crate::channel::{AdvanceRequest, CallOptions, DynamicClient, EncodedStream};
}

/// One connection to a server, and its replacement when it is lost.
pub mod connection {
    pub use crate::{
        client::{
            Answers, Attempts, Change, Established, HedgePermits, History, Owner, State, StateMachine, keep_connected,
        },
        session::{Connection, ConnectionHealth, LoadListener, ResponseFuture, silent_error},
    };

    /// Returns `ClientConfig::development()`, or `None` if the program has turned that feature off.
    pub fn development_config() -> Option<crate::ClientConfigBuilder> {
        cfg_select! {
            feature = "development" => Some(crate::ClientConfig::development()),
            _ => None,
        }
    }
}

/// A caller's wait for permits and slots.
pub mod queue {
    pub use crate::session::{CallPermit, Permit, Queue, Supplier, Waiter};
}

/// The encoded forms of messages, method names and schemas.
pub mod encoding {
    use serde::{Serialize, de::DeserializeOwned};

    #[cfg(feature = "reflection")]
    pub use crate::reflection::internal::{read_lock, schema_lock};
    #[cfg(feature = "json")]
    pub use crate::wire::{NOT_REPRESENTABLE, decode_json};
    use crate::{
        RpcError,
        wire::{self, Encoding},
    };
    #[cfg(feature = "reflection")]
    pub use rpcnet_schema::{Changes, Revision};

    /// Returns the id of the method with this full name.
    pub fn method_id(name: &str) -> u64 {
        crate::call::method_id(name)
    }

    /// Encodes the message of a raw call.
    pub fn encode_message(value: &impl Serialize) -> Result<Vec<u8>, RpcError> {
        let mut message = Vec::new();
        wire::encode(value, &mut message)?;
        Ok(message)
    }

    /// Appends a value as it is sent in a typed call, with or without rows. For benchmarks.
    pub fn encode_value(value: &impl Serialize, has_rows: bool, out: &mut Vec<u8>) -> Result<(), RpcError> {
        wire::encode_as(value, if has_rows { Encoding::Rows } else { Encoding::MessagePack }, out)
    }

    /// Decodes the response to a raw call.
    pub fn decode_message<T: DeserializeOwned>(message: &[u8]) -> Result<T, RpcError> {
        wire::decode(message)
    }
}

/// Reads and checks the files and settings that people write.
pub mod input {
    use crate::{ConfigError, Pem};
    pub use crate::{
        config::{PemRole, PemText, Places, in_range, split_host_and_port},
        sys::{read_bytes, read_text, secret_file_name, text_of, without_mark},
    };

    /// Returns PEM text. Reads it from its file if `pem` is a path. Does not check that the content matches `role`.
    pub fn read_pem(pem: &Pem, role: PemRole) -> Result<PemText, ConfigError> {
        pem.clone().read(role)
    }
}

/// Waits, pauses and rates.
pub mod timing {
    pub use crate::{
        limits::RateLimiter,
        sys::{Backoff, LogLimit, Pause, timeout, timeout_at},
    };
}

/// Random numbers that the seed of a simulation determines.
pub mod random {
    #[cfg(feature = "simulation")]
    pub use crate::sys::SeededThread;
    pub use crate::sys::{RepeatableMap, is_seeded, random};
}

/// TCP sockets for HTTP servers, and checks of addresses and UDP ports.
pub mod sockets {
    pub use crate::sys::{is_gone, limit_unacknowledged, limit_unsent, listen_tcp, wait_closed};

    #[cfg(tcp)]
    pub use crate::carrier::skip_proxy_header;

    /// Does nothing, because a server without the feature `tcp` cannot be behind a TCP balancer.
    #[cfg(not(tcp))]
    pub fn skip_proxy_header(_: &mut tokio::net::TcpStream) -> impl Future<Output = ()> + use<> {
        std::future::ready(())
    }
}

/// The state and the settings of a server, for `rpcnet-gateway`.
#[cfg(feature = "reflection")]
pub mod gateway {
    pub use crate::server::{BrowserPolicy, LocalServer};
    #[cfg(feature = "gateway")]
    pub use crate::{
        carrier::{ProxyHeaderError, read_proxy_header},
        config::TrustedProxies,
        server::TlsServer,
    };
}
