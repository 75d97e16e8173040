//! Connections of the attacker.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use quinn::{
    ClientConfig, Connection, Endpoint, IdleTimeout, RecvStream, SendStream, TransportConfig, VarInt,
    crypto::rustls::QuicClientConfig,
};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};

use super::{Log, kind, read_frame, wire};
use crate::server::CERTIFICATES;

/// An attacker with its target and its observations.
#[derive(Clone)]
pub(crate) struct Hostile {
    pub(crate) server: SocketAddr,
    pub(crate) log: Arc<Log>,
    pub(crate) endpoint: Endpoint,
    tls: Arc<QuicClientConfig>,
}

/// The flow control windows that the attacker grants to the server, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Windows {
    pub(crate) stream: u32,
    pub(crate) connection: u32,
}

impl Windows {
    /// Windows that are large enough for all responses.
    pub(crate) const OPEN: Self = Self { stream: 8 << 20, connection: 256 << 20 };
    /// Windows that are so small that the server must buffer nearly all responses.
    pub(crate) const NARROW: Self = Self { stream: 16, connection: 64 << 10 };
}

/// A connection on which both sides have exchanged hello frames.
pub(crate) struct Peer {
    pub(crate) quic: Connection,
    pub(crate) control: (SendStream, RecvStream),
}

impl Hostile {
    /// Opens a socket with a different address than the well-behaved client, so that per-address limits don't affect
    /// that client.
    pub(crate) fn new(server: SocketAddr, log: Arc<Log>) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(format!("{CERTIFICATES}/ca.pem"))?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut tls = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots)
            .with_no_client_auth();
        tls.alpn_protocols = vec![b"rpcnet/1".to_vec()];
        let endpoint = Endpoint::client((ATTACKER, 0).into())?;
        Ok(Self { server, log, endpoint, tls: Arc::new(tls.try_into()?) })
    }

    /// Returns a copy of this attacker that uses a different address.
    pub(crate) fn with_address(&self, host: u8) -> Result<Self> {
        let endpoint = Endpoint::client((Ipv4Addr::new(127, 66, 1, host), 0).into())?;
        Ok(Self { endpoint, ..self.clone() })
    }

    /// Begins a handshake.
    pub(crate) fn handshake(&self, windows: Windows) -> Result<quinn::Connecting> {
        let mut transport = TransportConfig::default();
        transport
            .stream_receive_window(windows.stream.into())
            .receive_window(windows.connection.into())
            // The server opens a stream for each large response.
            .max_concurrent_uni_streams(VarInt::from_u32(4096))
            .max_idle_timeout(Some(IdleTimeout::try_from(Duration::from_secs(60))?))
            .keep_alive_interval(Some(Duration::from_secs(5)));
        let mut config = ClientConfig::new(Arc::clone(&self.tls) as _);
        config.transport_config(Arc::new(transport));
        Ok(self.endpoint.connect_with(config, self.server, "localhost")?)
    }

    /// Connects and exchanges hello frames.
    pub(crate) async fn connect(&self, windows: Windows) -> Result<Peer> {
        let connecting = self.handshake(windows)?;
        let quic = connecting.await.inspect_err(|_| self.log.refused())?;
        let (mut send, mut receive) = quic.open_bi().await?;
        send.write_all(&[&[wire::CONTROL], &wire::hello()[..]].concat()).await?;
        let (kind, payload) = read_frame(&mut receive).await.context("reading the server's hello")?;
        ensure!(kind == kind::HELLO && payload.starts_with(b"rpcn"), "the server did not respond with a hello");
        Ok(Peer { quic, control: (send, receive) })
    }

    /// Runs an attack, and repeats it on a new connection whenever it ends or the connection is closed.
    pub(crate) async fn persist(self, windows: Windows, attack: impl AsyncFn(Peer, Self) -> Result<()>) {
        loop {
            if let Ok(peer) = self.connect(windows).await {
                let quic = peer.quic.clone();
                tokio::select! {
                    // Ignores errors, because an attack fails when its connection or stream is lost, which is recorded
                    // below.
                    _ = attack(peer, self.clone()) => {}
                    _ = quic.closed() => {}
                }
                if let Some(reason) = quic.close_reason() {
                    self.log.ended(&reason);
                }
                quic.close(0_u32.into(), b"");
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

impl Peer {
    /// Opens a lane, which is a stream for many small calls, and writes frames to it.
    pub(crate) async fn lane(&self, frames: &[u8]) -> Result<(SendStream, RecvStream)> {
        self.open(wire::LANE, frames).await
    }

    /// Opens a stream, and writes the byte `stream`, which identifies its kind, followed by `first`.
    pub(crate) async fn open(&self, stream: u8, first: &[u8]) -> Result<(SendStream, RecvStream)> {
        let (mut send, receive) = self.quic.open_bi().await?;
        send.write_all(&[&[stream], first].concat()).await?;
        Ok((send, receive))
    }
}

/// A loopback address in a different network than 127.0.0.1, because limits may apply to address prefixes.
pub(crate) const ATTACKER: Ipv4Addr = Ipv4Addr::new(127, 66, 0, 1);
