//! A client that uses the crate `qmux`, an independent implementation of the stream carrier.

use std::sync::Arc;

use bytes::Bytes;
use qmux::{Session, Version, transport};
use rpcnet::{Carrier, Identity, Server};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio::time::timeout;
use web_transport_trait::{RecvStream as _, SendStream as _, Session as _};

use super::{
    TEST_TIMEOUT,
    carriers::{Way, streams::ByteStream},
    wire::{CONTROL, End, frame, hello},
};

const PROTOCOL: &str = "qmux-02.rpcnet-1";

/// A connection after the exchange of hellos.
pub struct QmuxClient {
    session: Session,
    _control: QmuxStream,
}

pub struct QmuxStream {
    send: qmux::SendStream,
    receive: qmux::RecvStream,
}

impl QmuxClient {
    pub async fn connect(way: &Way, server: &Arc<Server>, identity: &Identity) -> Self {
        let (stream, config) = (way.open(server).await, qmux::Config::new(Version::QMux02));
        let session = if way.carrier == Carrier::WebSocket {
            let url = "wss://localhost/".parse().expect("a URL");
            let request = qmux::ws::tungstenite::ClientRequestBuilder::new(url).with_sub_protocol(PROTOCOL);
            let upgraded =
                qmux::ws::tokio_tungstenite::client_async(request, tls(stream, identity, "http/1.1").await).await;
            qmux::ws::Upgraded::new(upgraded.expect("an upgrade").0).with_alpn(PROTOCOL).connect()
        } else {
            let stream = if way.carrier == Carrier::Tcp { tls(stream, identity, PROTOCOL).await } else { stream };
            let transport = transport::Stream::new(stream, Version::QMux02, config.max_record_size);
            Session::connect(transport, config).await.expect("the server's parameters")
        };
        let mut control = open(&session, CONTROL, &frame(0x81, &hello(1, 1))).await;
        assert_eq!(control.read().await[0], 0x81, "the server's hello");
        Self { session, _control: control }
    }

    pub async fn open(&mut self, kind: u8, bytes: &[u8]) -> QmuxStream {
        open(&self.session, kind, bytes).await
    }
}

async fn open(session: &Session, kind: u8, bytes: &[u8]) -> QmuxStream {
    let (send, receive) = session.open_bi().await.expect("a stream");
    let mut stream = QmuxStream { send, receive };
    stream.send(&[&[kind][..], bytes].concat()).await;
    stream
}

async fn tls(stream: Box<dyn ByteStream>, identity: &Identity, protocol: &str) -> Box<dyn ByteStream> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(identity.certificate_pem().as_bytes()).expect("PEM")).expect("a root");
    let config = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().expect("TLS 1.3");
    let mut config = config.with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = vec![protocol.into()];
    let connected =
        tokio_rustls::TlsConnector::from(Arc::new(config)).connect("localhost".try_into().expect("a name"), stream);
    Box::new(connected.await.expect("a handshake"))
}

/// Has the same methods as [`RawStream`](super::wire::RawStream).
impl QmuxStream {
    pub async fn send(&mut self, bytes: &[u8]) {
        self.send.write_all(bytes).await.expect("sent");
    }

    pub fn reset(&mut self) {
        self.send.reset(1);
    }

    pub fn finish(&mut self) {
        self.send.finish().expect("it is open");
    }

    pub fn stop_reading(&mut self) {
        self.receive.stop(1);
    }

    pub async fn read(&mut self) -> Bytes {
        let read = timeout(TEST_TIMEOUT, self.receive.read_chunk(1 << 16)).await;
        read.expect("in time").expect("no failure").expect("a response")
    }

    pub async fn read_to_end(&mut self) -> (Vec<u8>, End) {
        let mut all = Vec::new();
        loop {
            match timeout(TEST_TIMEOUT, self.receive.read_chunk(1 << 16)).await.expect("in time") {
                Ok(Some(bytes)) => all.extend(bytes),
                Ok(None) => return (all, End::Finished),
                Err(qmux::Error::StreamReset(_)) => return (all, End::Reset),
                Err(_) => return (all, End::ConnectionLost),
            }
        }
    }
}
