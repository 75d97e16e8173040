//! A caller without rpcnet for the carrier and the direction of the test.

use bytes::Bytes;
use rpcnet::Client;

use super::table::Table;
#[cfg(feature = "tcp")]
use crate::common::qmux_peer::{QmuxClient, QmuxStream};
use crate::common::wire::{self, End};

pub enum RawClient {
    Quic(Box<wire::RawClient>),
    #[cfg(feature = "tcp")]
    Qmux(Box<QmuxClient>),
}

pub enum RawStream {
    Quic(Box<wire::RawStream>),
    #[cfg(feature = "tcp")]
    Qmux(Box<QmuxStream>),
}

impl RawClient {
    pub async fn connect(table: &Table<Client>) -> Self {
        let (server, way) = table.server.as_ref().expect("there is one over a carrier");
        #[cfg(feature = "tcp")]
        if way.carrier != rpcnet::transport::Carrier::Quic {
            return Self::Qmux(Box::new(match way.is_reverse {
                true => QmuxClient::accept(way, server).await,
                false => QmuxClient::connect(way, server, &table.identity).await,
            }));
        }
        if way.is_reverse {
            return Self::Quic(Box::new(wire::RawClient::accept(server).await));
        }
        Self::Quic(Box::new(wire::RawClient::connect(table.server().local_addr(), &table.identity).await))
    }

    pub async fn open(&mut self, kind: u8, bytes: &[u8]) -> RawStream {
        match self {
            Self::Quic(client) => RawStream::Quic(Box::new(client.open(kind, bytes).await)),
            #[cfg(feature = "tcp")]
            Self::Qmux(client) => RawStream::Qmux(Box::new(client.open(kind, bytes).await)),
        }
    }
}

macro_rules! either {
    ($value:expr, $($call:tt)+) => {
        match $value {
            Self::Quic(stream) => stream.$($call)+,
            #[cfg(feature = "tcp")]
            Self::Qmux(stream) => stream.$($call)+,
        }
    };
}

impl RawStream {
    pub async fn send(&mut self, bytes: &[u8]) {
        either!(self, send(bytes).await);
    }

    pub fn reset(&mut self) {
        either!(self, reset());
    }

    pub fn finish(&mut self) {
        either!(self, finish());
    }

    pub fn stop_reading(&mut self) {
        either!(self, stop_reading());
    }

    pub async fn read(&mut self) -> Bytes {
        either!(self, read().await)
    }

    pub async fn read_to_end(&mut self) -> (Vec<u8>, End) {
        either!(self, read_to_end().await)
    }
}
