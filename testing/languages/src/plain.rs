//! Methods without an error type, and one with the ready-made error.

use rpcnet::{HandlerError, prelude::*, stream};

#[rpcnet::service]
pub(crate) trait Lamp {
    async fn toggle(&self) {}

    async fn brightness(&self) -> u8 {
        7
    }

    async fn fade(&self, steps: u8) -> impl Stream<Item = u8> {
        stream::iter((0..steps).rev())
    }

    async fn dim(&self, level: String) -> Result<u8, HandlerError> {
        Ok(level.parse()?)
    }
}

impl Lamp for () {}
