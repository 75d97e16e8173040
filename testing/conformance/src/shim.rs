//! Gives the API of commit 5fea051 today's names, so that the basic cases compile against it. The cases also
//! take from here what differs in a web page: see `testing/browser`.

pub(crate) use tokio::{spawn, time::Instant};

#[cfg(not(feature = "basic"))]
pub(crate) use current::*;
#[cfg(feature = "basic")]
pub(crate) use first_release::*;

pub(crate) fn client_builder() -> rpcnet::ClientConfigBuilder {
    let config = rpcnet::ClientConfig::development();
    if cfg!(feature = "logins") {
        return config;
    }
    // By default, the first releases disconnect from a server that a busy machine pauses for half a second.
    config.with_in_flight_probe_interval(std::time::Duration::from_secs(5))
}

#[cfg(not(feature = "basic"))]
mod current {
    use rpcnet::reflection::{ServiceDescription, describe};
    pub(crate) use rpcnet::{CapturedMetadata, ShutdownOutcome};

    use crate::{Outcome, handler::Handler, service::ConformanceServer};

    pub(crate) fn own_description() -> Outcome<ServiceDescription> {
        Ok(describe::<ConformanceServer<Handler>>())
    }
}

#[cfg(feature = "basic")]
mod first_release {
    use std::time::Duration;

    use bytes::Bytes;
    pub(crate) use rpcnet::{AnswerMetadata as CapturedMetadata, Shutdown as ShutdownOutcome};
    use rpcnet::{Client, ClientConfigBuilder, Context, RpcError};

    use crate::service::ConformanceClient;

    impl ConformanceClient<Client> {
        pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
            self.with_deadline(timeout)
        }

        pub(crate) fn with_response_metadata(&self, metadata: &CapturedMetadata) -> Self {
            self.with_answer_metadata(metadata)
        }
    }

    pub(crate) trait ConfigNames {
        fn with_in_flight_probe_interval(self, interval: Duration) -> Self;
    }

    impl ConfigNames for ClientConfigBuilder {
        fn with_in_flight_probe_interval(self, interval: Duration) -> Self {
            self.with_probe_interval(interval)
        }
    }

    pub(crate) trait ContextNames {
        fn insert_response_metadata(&self, name: String, value: Bytes) -> Result<(), RpcError>;
    }

    impl ContextNames for Context {
        fn insert_response_metadata(&self, name: String, value: Bytes) -> Result<(), RpcError> {
            self.answer_with(name, value)
        }
    }
}
