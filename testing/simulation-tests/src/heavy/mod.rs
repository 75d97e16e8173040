//! Checks that heavy, honest traffic only waits: every call completes with the right data, within the memory budget,
//! and a light client is hardly delayed.
//!
//! A seed determines a [`Plan`]. Nothing fails in its network or its hosts.
//!
//! The traffic is three times a server's memory budget: 1 to 200 clients on one address or many, all kinds of call, and
//! items of 10 B to 4 MiB. Readers are fast, slow or paused, wait for a pool, read streams in either order, or write
//! before they read. Calls come in bursts and broadcasts, and go to a server, through a director, or to clients. Some
//! seeds add idle streams, a slow link, or two servers that pass requests back and forth.
//!
//! No server may count more than 1.5 times its budget. A light client on its own link calls the same methods, and may
//! take at most twice as long as alone. Seven of eight seeds scale messages and budgets down to a sixteenth. Lanes keep
//! their sizes, so their echoed requests, and their responses to a director, may add to the memory of those seeds.
//! Unary responses that a server receives from its clients get only one budget, because they cannot wait ("Waiting for
//! memory" in `docs/WIRE.md`).

mod callers;
mod light;
mod plan;
mod service;
mod simulation;

pub use plan::{Kind, Plan};
pub use simulation::{measure, run};
