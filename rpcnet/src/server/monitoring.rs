//! The live view of a program's calls and connections, which `rpcnet-admin` shows.
//!
//! [`ServerMonitor::methods`](crate::ServerMonitor::methods) describes the calls that a server serves, and
//! [`outgoing_connections`] the connections of all clients. Neither contains arguments, metadata or the messages of
//! handlers.
//!
//! Programs can also read `Client::connection_state`, and in a cluster `ClusterClient::all_workers` and
//! `ClusterMembership::datagram_counters`. `cluster.snapshot().to_json()` records one node's view of the cluster.
//!
//! # Log lines
//!
//! Warnings need an operator's attention. The level `INFO` adds these changes, each with the name of its node or
//! worker:
//!
//! | change | lines |
//! |---|---|
//! | join | `node joined`, `worker connected`, `registered with a director` |
//! | recovery | `node recovered`, `a worker answers again`, `the server answers again` |
//! | drain | `the server is draining`, `the connection to a worker drains`, `node left`, `worker removed …` |
//!
//! `error returned by METHOD: …`, also at the level `INFO`, has the hidden text of an error whose class blames the
//! caller.
//!
//! The field `cause` of a server's lines tells why a call has failed:
//!
//! | failure | cause |
//! |---|---|
//! | `HandlerError`, or a `String` | the message; for an error from `?`, that error and its sources |
//! | an error of your own type | the type and its variant; implement `ClassifiedError::text_for_logs` to add fields |
//! | a panic | the text of the panic |
//! | any of these, after a call that the handler made has failed | also that call, such as `last failed call: Stock.count, TLS` |
//! | the deadline | the call that the handler was waiting for |
//!
//! Suppose that a handler calls another service, receives `OutOfStock { item: 7 }`, and passes it on with `?`. The
//! server's own line about this unexpected error then shows the whole value, including `item: 7`.
//!
//! # Rate limits of the log
//!
//! The first of several similar events is logged at once, the next after 30 s, and further events at intervals of up to
//! 5 min. The field `suppressed`, or a final line that ends with `(repeated)`, counts the events in between. Changes of
//! nodes and workers get 20 lines of each kind in an interval.
//!
//! A rare error stays visible beside an error that repeats thousands of times. The unexpected errors of each method get
//! 20 lines in an interval. Beyond that, an error or a panic is logged only if its message is new:
//!
//! - An interval has room for 64 distinct messages. After the first 32, a message is new only if more than a third of
//!   its words differ from each earlier message.
//! - Messages that differ only in their numbers count as one message, which is logged up to four times.
//! - A director logs each message of a failed forwarded call once, for all methods together. Expired deadlines get no
//!   further lines.

pub use crate::{
    call::NotReady,
    client::{OutgoingConnection, outgoing_connections},
    dispatch::ErrorCount,
    limits::Wait,
    server::{ConnectionLoad, MethodActivity, ServerLoad, ServerMonitor},
};
