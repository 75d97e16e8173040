//! The cases of the role `client`. Each one opens its own connections.

mod calls;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod flow;
mod lifetime;
mod messages;
mod optional;
mod versions;

use std::{fmt::Debug, net::SocketAddr};

use rpcnet::{ClientConfigBuilder, prelude::*};

use crate::{
    Outcome,
    case::{Case, ensure, equal},
    service::{ConformanceClient, Failure},
};

pub(crate) fn basic() -> Vec<Case<SocketAddr>> {
    [calls::CASES, messages::CASES, lifetime::CASES].concat()
}

pub(crate) fn all() -> Vec<Case<SocketAddr>> {
    [&*basic(), optional::CASES, versions::CASES].concat()
}

/// Returns the settings of all clients.
pub(crate) fn client_config() -> ClientConfigBuilder {
    crate::platform::client_builder()
}

async fn connection(server: SocketAddr) -> Outcome<Client> {
    #[cfg(not(target_family = "wasm"))]
    if crate::reverse::is_selected() {
        return crate::reverse::connection(server, false).await;
    }
    Ok(Client::connect(crate::carrier::target(server)?, client_config().build()?).await?)
}

pub(crate) async fn connect(server: SocketAddr) -> Outcome<ConformanceClient<Client>> {
    Ok(ConformanceClient::new(connection(server).await?))
}

/// Returns the next item of a stream, or `None` if the stream has ended without an error.
pub(crate) async fn next<T, E>(items: &mut (impl Stream<Item = Result<T, E>> + Unpin)) -> Result<Option<T>, E> {
    items.next().await.transpose()
}

/// Fails unless the call has failed with the application error `expected`.
fn fails_with<T>(result: Result<T, CallError<Failure>>, expected: Failure) -> Outcome {
    match result {
        Err(CallError::Application(failure)) => equal(failure, expected),
        other => Err(format!("expected {expected:?}, got {:?}", other.map(drop)).into()),
    }
}

/// Returns the error of a call, which must be of the given kind.
pub(crate) fn error_of_kind<T, E: Debug>(result: Result<T, CallError<E>>, kind: ErrorKind) -> Outcome<RpcError> {
    match result {
        Err(CallError::Rpc(error)) => {
            ensure(error.kind() == kind, format!("expected {kind:?}, got {:?}: {error}", error.kind()))?;
            Ok(error)
        }
        other => Err(format!("expected {kind:?}, got {:?}", other.map(drop)).into()),
    }
}
