//! The server refuses the call: the caller gets the reason, and the handler never runs.
//!
//! For in-process calls, the only possible reason is an unknown method.

use rpcnet::{CallError, Channel, Client, ErrorKind, Executed, InProcess};

use super::{
    service::{EndsClient, Event::*, How, Refusal},
    table::{Shape, Table, endless_requests, failure, served, without_service},
};
use crate::common::probe;

for_each_shape! { caller_gets_unknown_method_error, handler_never_runs_if_the_server_is_overloaded }

/// Returns the error of a refused call.
async fn refused<C: Channel>(client: &EndsClient<C>, shape: Shape) -> (ErrorKind, Executed) {
    let (requests, dropped) = endless_requests();
    let why = match shape {
        Shape::Unary => failure(client.unary(How::Succeed).await),
        Shape::ServerStreaming => failure(client.server_streaming(How::Succeed).await),
        Shape::ClientStreaming => failure(client.client_streaming(How::Succeed, requests).await),
        Shape::Bidirectional => failure(client.bidirectional(How::Succeed, requests).await),
    };
    dropped.expect_if(shape.has_requests()).await;
    why
}

async fn caller_gets_unknown_method_error(shape: Shape) {
    let unknown = (ErrorKind::UnknownMethod, Executed::No);
    let client = EndsClient::new(InProcess::new(probe().0));
    assert_eq!(refused(&client, shape).await, unknown, "in process");
    assert_eq!(refused(&without_service().await.client, shape).await, unknown, "over a carrier");
}

async fn one_call_at_a_time()
-> (Table<Client>, tokio::task::JoinHandle<Result<super::service::Item, CallError<Refusal>>>) {
    let mut table = served(|config| config.with_max_concurrent_calls(1), |config| config).await;
    let first = tokio::spawn(table.client.no_cancel_unary());
    table.expect([Started]).await;
    (table, first)
}

async fn handler_never_runs_if_the_server_is_overloaded(shape: Shape) {
    let (mut table, first) = one_call_at_a_time().await;
    assert_eq!(refused(&table.client, shape).await, (ErrorKind::Overloaded, Executed::No));
    // Checks that only the first call has run.
    table.release();
    first.await.expect("no panic").expect("a response");
    table.expect([Finished]).await;
    table.expect_nothing_ran().await;
}
