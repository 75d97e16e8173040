//! A client based on quinn and qmux that implements `docs/WIRE.md` without rpcnet's code, and can violate the protocol.

mod connection;
mod link;
mod log;
mod message;
mod wire;

pub(crate) use connection::{ATTACKER, Hostile, Peer, Windows};
pub(crate) use link::{Link, RecvStream, SendStream};
pub(crate) use log::{Log, Observations};
pub(crate) use message::{arguments, binary, number, tiny_arrays};
pub(crate) use wire::{CALL, CONTROL, Request, STREAMING, field, frame, kind, read_frame, status};
