//! One interface for the connections and streams of quinn and of qmux.

use anyhow::{Context, Result};
use bytes::Bytes;
use web_transport_trait::{RecvStream as _, SendStream as _, Session as _};

/// A connection after its handshake.
#[derive(Clone)]
pub(crate) enum Link {
    Quic(quinn::Connection),
    Tcp(Box<qmux::Session>),
}

pub(crate) enum SendStream {
    Quic(quinn::SendStream),
    Tcp(Box<qmux::SendStream>),
}

pub(crate) enum RecvStream {
    Quic(quinn::RecvStream),
    Tcp(Box<qmux::RecvStream>),
}

/// The end of a connection.
pub(crate) struct End {
    pub(crate) reason: String,
    /// Whether the server has reported a violation of the protocol.
    pub(crate) is_violation: bool,
}

impl Link {
    pub(crate) async fn open_bi(&self) -> Result<(SendStream, RecvStream)> {
        Ok(match self {
            Self::Quic(link) => {
                let (send, receive) = link.open_bi().await?;
                (SendStream::Quic(send), RecvStream::Quic(receive))
            }
            Self::Tcp(link) => {
                let (send, receive) = link.open_bi().await?;
                (SendStream::Tcp(send.into()), RecvStream::Tcp(receive.into()))
            }
        })
    }

    pub(crate) async fn accept_uni(&self) -> Result<RecvStream> {
        Ok(match self {
            Self::Quic(link) => RecvStream::Quic(link.accept_uni().await?),
            Self::Tcp(link) => RecvStream::Tcp(link.accept_uni().await?.into()),
        })
    }

    /// Waits until the connection has ended. Returns `None` if the attacker has ended it.
    pub(crate) async fn closed(&self) -> Option<End> {
        use quinn::ConnectionError::{ApplicationClosed, ConnectionClosed, Reset, TimedOut};
        let (reason, is_violation) = match self {
            Self::Quic(link) => match link.closed().await {
                ApplicationClosed(close) => (close.to_string(), close.error_code.into_inner() == VIOLATION),
                error @ (ConnectionClosed(_) | Reset | TimedOut) => (error.to_string(), false),
                _ => return None,
            },
            Self::Tcp(link) => match link.closed().await {
                qmux::Error::ConnectionClosed { code, .. } => (code.to_string(), code.into_inner() == VIOLATION),
                error @ (qmux::Error::Closed | qmux::Error::Io(_) | qmux::Error::IdleTimeout) => {
                    (error.to_string(), false)
                }
                error => (error.to_string(), true),
            },
        };
        Some(End { reason, is_violation })
    }

    pub(crate) fn close(&self) {
        match self {
            Self::Quic(link) => link.close(0_u32.into(), b""),
            Self::Tcp(link) => link.close(0, ""),
        }
    }
}

impl SendStream {
    pub(crate) async fn write_all(&mut self, bytes: &[u8]) -> Result<()> {
        match self {
            Self::Quic(stream) => stream.write_all(bytes).await?,
            Self::Tcp(stream) => stream.write_all(bytes).await?,
        }
        Ok(())
    }

    pub(crate) async fn write_chunk(&mut self, mut chunk: Bytes) -> Result<()> {
        match self {
            Self::Quic(stream) => stream.write_chunk(chunk).await?,
            Self::Tcp(stream) => stream.write_all_buf(&mut chunk).await?,
        }
        Ok(())
    }

    pub(crate) fn reset(self) -> Result<()> {
        match self {
            Self::Quic(mut stream) => stream.reset(0_u32.into())?,
            Self::Tcp(mut stream) => stream.reset(0),
        }
        Ok(())
    }
}

impl RecvStream {
    /// Returns up to `bytes_max` bytes, or `None` at the end of the stream.
    pub(crate) async fn read_chunk(&mut self, bytes_max: usize) -> Result<Option<Bytes>> {
        Ok(match self {
            Self::Quic(stream) => stream.read_chunk(bytes_max, true).await?.map(|chunk| chunk.bytes),
            Self::Tcp(stream) => stream.read_chunk(bytes_max).await?,
        })
    }

    pub(crate) async fn read_exact(&mut self, mut out: &mut [u8]) -> Result<()> {
        while !out.is_empty() {
            let chunk = self.read_chunk(out.len()).await?.context("the stream ended early")?;
            let (filled, rest) = out.split_at_mut(chunk.len());
            filled.copy_from_slice(&chunk);
            out = rest;
        }
        Ok(())
    }

    pub(crate) fn stop(self) -> Result<()> {
        match self {
            Self::Quic(mut stream) => stream.stop(0_u32.into())?,
            Self::Tcp(mut stream) => stream.stop(0),
        }
        Ok(())
    }
}

/// The close code for a violation of the protocol.
const VIOLATION: u64 = 1;
