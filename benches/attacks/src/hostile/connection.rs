//! Connections of the attacker.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use futures::FutureExt;
use quinn::{ClientConfig, Endpoint, IdleTimeout, TransportConfig, VarInt, crypto::rustls::QuicClientConfig};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};
use tokio::{
    io::AsyncWriteExt,
    net::{TcpSocket, TcpStream},
};
use tokio_rustls::TlsConnector;

use super::{Link, Log, RecvStream, SendStream, kind, read_frame, wire};
use crate::{cli::Carrier, server::CERTIFICATES};

/// An attacker with its target and its observations.
#[derive(Clone)]
pub(crate) struct Hostile {
    pub(crate) server: SocketAddr,
    pub(crate) carrier: Carrier,
    pub(crate) log: Arc<Log>,
    pub(crate) endpoint: Endpoint,
    quic_tls: Arc<QuicClientConfig>,
    tcp_tls: Arc<rustls::ClientConfig>,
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
    pub(crate) link: Link,
    pub(crate) control: (SendStream, RecvStream),
}

impl Hostile {
    /// Opens a socket with a different address than the well-behaved client, so that per-address limits don't affect
    /// that client.
    pub(crate) fn new(server: SocketAddr, carrier: Carrier, log: Arc<Log>) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(format!("{CERTIFICATES}/ca.pem"))?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let mut tls = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots)
            .with_no_client_auth();
        tls.alpn_protocols = vec![b"rpcnet/1".to_vec()];
        let quic_tls = Arc::new(tls.clone().try_into()?);
        tls.alpn_protocols = vec![b"qmux-02.rpcnet-1".to_vec()];
        let endpoint = Endpoint::client((ATTACKER, 0).into())?;
        Ok(Self { server, carrier, log, endpoint, quic_tls, tcp_tls: Arc::new(tls) })
    }

    /// Returns a copy of this attacker that uses a different address.
    pub(crate) fn with_address(&self, host: u8) -> Result<Self> {
        let endpoint = Endpoint::client((Ipv4Addr::new(127, 66, 1, host), 0).into())?;
        Ok(Self { endpoint, ..self.clone() })
    }

    /// Makes a handshake.
    pub(crate) async fn handshake(&self, windows: Windows) -> Result<Link> {
        Ok(match self.carrier {
            Carrier::Quic => Link::Quic(self.quic_handshake(windows)?.await?),
            Carrier::Tcp => Link::Tcp(self.tcp_handshake(windows).await?.into()),
        })
    }

    /// Begins a QUIC handshake.
    pub(crate) fn quic_handshake(&self, windows: Windows) -> Result<quinn::Connecting> {
        let mut transport = TransportConfig::default();
        transport
            .stream_receive_window(windows.stream.into())
            .receive_window(windows.connection.into())
            .max_concurrent_uni_streams(VarInt::from_u32(RESPONSE_STREAMS_MAX))
            .max_idle_timeout(Some(IdleTimeout::try_from(IDLE_TIMEOUT)?))
            .keep_alive_interval(Some(Duration::from_secs(5)));
        let mut config = ClientConfig::new(Arc::clone(&self.quic_tls) as _);
        config.transport_config(Arc::new(transport));
        Ok(self.endpoint.connect_with(config, self.server, "localhost")?)
    }

    async fn tcp_handshake(&self, windows: Windows) -> Result<qmux::Session> {
        let mut config = qmux::Config::new(qmux::Version::QMux02);
        config.max_data = windows.connection.into();
        config.max_stream_data_bidi_local = windows.stream.into();
        config.max_stream_data_uni = windows.stream.into();
        config.max_streams_uni = RESPONSE_STREAMS_MAX.into();
        config.max_idle_timeout = IDLE_TIMEOUT.as_millis() as u64;
        let connector = TlsConnector::from(Arc::clone(&self.tcp_tls));
        let stream = connector.connect("localhost".try_into()?, self.tcp_stream().await?).await?;
        let transport = qmux::transport::Stream::new(stream, config.version, config.max_record_size);
        Ok(qmux::Session::connect(transport, config).await?)
    }

    /// Opens a TCP connection, and sends only the first message of TLS.
    pub(crate) async fn tcp_client_hello(&self) -> Result<TcpStream> {
        let mut hello = Vec::new();
        rustls::ClientConnection::new(Arc::clone(&self.tcp_tls), "localhost".try_into()?)?.write_tls(&mut hello)?;
        let mut stream = self.tcp_stream().await?;
        stream.write_all(&hello).await?;
        Ok(stream)
    }

    async fn tcp_stream(&self) -> Result<TcpStream> {
        let socket = TcpSocket::new_v4()?;
        socket.set_nodelay(true)?;
        // Closed connections would otherwise occupy all local ports.
        socket.set_zero_linger()?;
        socket.bind((self.endpoint.local_addr()?.ip(), 0).into())?;
        Ok(socket.connect(self.server).await?)
    }

    /// Logs the end of a connection, if the server has closed it.
    pub(crate) fn log_end(&self, link: &Link) {
        if let Some(end) = tokio::task::coop::unconstrained(link.closed()).now_or_never().flatten() {
            self.log.ended(end);
        }
    }

    /// Connects and exchanges hello frames.
    pub(crate) async fn connect(&self, windows: Windows) -> Result<Peer> {
        let link = self.handshake(windows).await.inspect_err(|_| self.log.refused())?;
        let (mut send, mut receive) = link.open_bi().await?;
        send.write_all(&[&[wire::CONTROL], &wire::hello()[..]].concat()).await?;
        let (kind, payload) = read_frame(&mut receive).await.context("reading the server's hello")?;
        ensure!(kind == kind::HELLO && payload.starts_with(b"rpcn"), "the server did not respond with a hello");
        Ok(Peer { link, control: (send, receive) })
    }

    /// Runs an attack, and repeats it on a new connection whenever it ends or the connection is closed.
    pub(crate) async fn persist(self, windows: Windows, attack: impl AsyncFn(Peer, Self) -> Result<()>) {
        loop {
            if let Ok(peer) = self.connect(windows).await {
                let link = peer.link.clone();
                tokio::select! {
                    // Ignores errors, because an attack fails when its connection or stream is lost, which is recorded
                    // below.
                    _ = attack(peer, self.clone()) => {}
                    _ = link.closed() => {}
                }
                self.log_end(&link);
                link.close();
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
        let (mut send, receive) = self.link.open_bi().await?;
        send.write_all(&[&[stream], first].concat()).await?;
        Ok((send, receive))
    }
}

/// A loopback address in a different network than 127.0.0.1, because limits may apply to address prefixes.
pub(crate) const ATTACKER: Ipv4Addr = Ipv4Addr::new(127, 66, 0, 1);

/// The server opens a stream for each large response.
const RESPONSE_STREAMS_MAX: u32 = 4096;

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
