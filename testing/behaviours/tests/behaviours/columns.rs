//! The columns of the table.

use std::fmt;

use rpcnet::transport::Carrier;

/// The way by which a caller reaches the first server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entrance {
    Connection(Carrier),
    /// A connection that the called server has opened.
    Reverse,
    InProcess,
    ServerChannel,
    /// The HTTP gateway, on `server.channel()`.
    Http,
    /// The gRPC gateway, on `server.channel()`.
    Grpc,
}

/// A director in front of the worker, named after the channel to which it forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Director {
    Client,
    Cluster,
    ServerChannel,
}

/// The place of a handler's first poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Inline,
    Task,
}

/// The entrances, each with the directors that a call then passes.
const PATHS: &[(Entrance, &[Director])] = &[
    (Entrance::Connection(Carrier::Quic), &[]),
    (Entrance::Connection(Carrier::Tcp), &[]),
    (Entrance::Connection(Carrier::WebSocket), &[]),
    (Entrance::Connection(Carrier::Unix), &[]),
    (Entrance::Connection(Carrier::Stream), &[]),
    (Entrance::Reverse, &[]),
    (Entrance::InProcess, &[]),
    (Entrance::ServerChannel, &[]),
    (Entrance::Http, &[]),
    (Entrance::Grpc, &[]),
    (Entrance::Connection(Carrier::Quic), &[Director::Client]),
    (Entrance::Connection(Carrier::Tcp), &[Director::Cluster]),
    (Entrance::ServerChannel, &[Director::Client, Director::ServerChannel]),
    (Entrance::Http, &[Director::Client]),
    (Entrance::Grpc, &[Director::Cluster]),
];

#[derive(Clone, Copy)]
pub(crate) struct Column {
    pub(crate) entrance: Entrance,
    pub(crate) directors: &'static [Director],
    pub(crate) has_slots: bool,
    pub(crate) start: Start,
}

impl Column {
    /// Returns whether a typed client or the HTTP gateway calls through an `AnyChannel`. That does not affect the
    /// worker's slots, so it needs no columns of its own.
    pub(crate) fn hides_channel(self) -> bool {
        self.has_slots
    }

    pub(crate) fn all() -> Vec<Self> {
        let mut columns = Vec::new();
        for &(entrance, directors) in PATHS {
            for has_slots in [false, true] {
                for start in [Start::Inline, Start::Task] {
                    columns.push(Self { entrance, directors, has_slots, start });
                }
            }
        }
        columns
    }

    pub(crate) fn has_director(self) -> bool {
        !self.directors.is_empty()
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.entrance {
            Entrance::Connection(carrier) => write!(f, "{carrier:?}")?,
            other => write!(f, "{other:?}")?,
        }
        for director in self.directors {
            write!(f, ", director over {director:?}")?;
        }
        let slots = if self.has_slots { "with slots" } else { "no slots" };
        write!(f, " / {slots} / {:?}", self.start)
    }
}
