//! The parts of the cases that differ in a browser, where `testing/browser` replaces this module.

use rpcnet::{
    ClientConfig, ClientConfigBuilder,
    reflection::{ServiceDescription, describe},
};
pub(crate) use tokio::{spawn, time::Instant};

use crate::{Outcome, handler::Handler, service::ConformanceServer};

pub(crate) fn client_builder() -> ClientConfigBuilder {
    ClientConfig::development()
}

pub(crate) fn own_description() -> Outcome<ServiceDescription> {
    Ok(describe::<ConformanceServer<Handler>>())
}
