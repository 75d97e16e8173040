//! Replaces the modules `platform` and `carrier` of `testing/conformance`.

use std::{convert::Infallible, net::SocketAddr};

use futures::FutureExt;
use rpcnet::{
    Client, ClientConfig, ClientConfigBuilder, Service, Target,
    reflection::{ServiceDescription, describe},
};
pub(crate) use web_time::Instant;

use crate::{Outcome, service::ConformanceServer};

pub(crate) fn target(server: SocketAddr) -> Outcome<Target> {
    Ok(format!("wss://{server}").into())
}

pub(crate) fn client_builder() -> ClientConfigBuilder {
    ClientConfig::builder()
}

pub(crate) fn spawn<F: Future<Output: Send> + 'static>(task: F) -> impl Future<Output = Result<F::Output, Infallible>> {
    let (task, output) = task.remote_handle();
    wasm_bindgen_futures::spawn_local(task);
    output.map(Ok)
}

/// Describes a forwarding service, because a page has no handler.
pub(crate) fn own_description() -> Outcome<ServiceDescription> {
    fn of<S: Service>(_: S) -> ServiceDescription {
        describe::<S>()
    }
    Ok(of(ConformanceServer::forward(Client::connect_lazy("/unused", client_builder().build()?)?)))
}
