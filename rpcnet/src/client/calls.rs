//! Makes a [`Client`] a channel.

use futures::future::BoxFuture;

use super::{Client, Status, route::ServerRoute};
use crate::{
    call::{AnyCall, AnyRequest, Response, StreamingCall, UnaryCall},
    channel::{Availability, Channel, Halves, Pending, Properties, RawChannel},
    client::attempts::{make_call, start_stream},
    wire::Outlook,
};

impl Channel for Client {}

impl RawChannel for Client {
    fn properties(&self) -> &Properties {
        &self.shared.properties
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        let route = move || Ok(ServerRoute::new(&self.shared.managed, AnyCall::Unary(call)));
        make_call(self.shared.runtime, route, call, request)
    }

    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        start_stream(self.shared.runtime, ServerRoute::new(&self.shared.managed, AnyCall::Streaming(call)), call, first)
    }

    fn next_change(&self, _: u64) -> BoxFuture<'_, ()> {
        Box::pin(self.shared.managed.next_change())
    }

    fn availability(&self, call: &StreamingCall) -> Availability {
        let managed = &self.shared.managed;
        match managed.current() {
            Some(connection) if connection.health().outlook(call.method_id) == Outlook::Served => Availability::Now,
            Some(_) => Availability::Later,
            None if matches!(managed.status(), Status::Closed(_)) => Availability::Never,
            None => {
                managed.request();
                Availability::Later
            }
        }
    }

    fn outlook(&self, method_id: u64, _: u64) -> Outlook {
        match self.shared.managed.status() {
            Status::Ready(connection) | Status::Silent(connection, _) => connection.health().outlook(method_id),
            Status::Connecting(_) => {
                // Without keep-alive, the client would wait for a call, while calls avoid it.
                self.shared.managed.request();
                Outlook::Interrupted
            }
            Status::Down(_) | Status::Closed(_) => Outlook::Stalled,
        }
    }
}
