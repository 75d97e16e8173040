//! The protocol of `docs/WIRE.md` on a connection of any carrier.
//!
//! A session has two halves. [`calling`] sends requests and waits for responses, and [`serving`] receives requests and
//! runs their handlers. Neither depends on which end has opened the connection.

pub(crate) mod calling;
#[cfg(not(browser))]
pub(crate) mod serving;
#[cfg(test)]
mod tests;
