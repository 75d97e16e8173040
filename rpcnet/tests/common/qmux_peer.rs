//! A client that uses the crate `qmux`, an independent implementation of the stream carrier.

use std::sync::Arc;

use bytes::Bytes;
use qmux::{Session, Version, transport};
use rpcnet::{Identity, Server, Target, transport::Carrier};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time::timeout,
};
use web_transport_trait::{RecvStream as _, SendStream as _, Session as _};

use super::{
    TEST_TIMEOUT,
    carriers::{Way, streams::ByteStream},
    wire::{CONTROL, End, duplex_hello, frame, hello},
};

const PROTOCOL: &str = "qmux-02.rpcnet-1";

/// A connection after the exchange of hellos.
pub struct QmuxClient {
    session: Session,
    _control: QmuxStream,
    /// The client and the control stream of the other direction, if the called side has connected.
    _reverse: Option<(rpcnet::Client, QmuxStream)>,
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
        Self { session, _control: control, _reverse: None }
    }

    /// Lets `called` connect to a server without rpcnet, which then calls it.
    pub async fn accept(way: &Way, called: &Server) -> Self {
        let (target, accepted) = listen(way).await;
        let config = super::network::client().build().expect("a valid configuration");
        let (client, (session, first)) = tokio::join!(called.connect(target, config), async {
            let session = accept_session(way.carrier, accepted.await.expect("a client")).await;
            let (send, receive) = session.accept_bi().await.expect("a stream");
            let mut first = QmuxStream { send, receive };
            first.send(&duplex_hello()).await;
            (session, first)
        });
        let mut control = open(&session, CONTROL, &duplex_hello()).await;
        assert_eq!(control.read().await[0], 0x81, "the client's hello");
        Self { session, _control: control, _reverse: Some((client.expect("a connection"), first)) }
    }

    pub async fn open(&mut self, kind: u8, bytes: &[u8]) -> QmuxStream {
        open(&self.session, kind, bytes).await
    }
}

/// Returns a target on the carrier of `way`, and a task that accepts one byte stream there.
async fn listen(way: &Way) -> (Target, JoinHandle<Box<dyn ByteStream>>) {
    #[cfg(unix)]
    if way.carrier == Carrier::Unix {
        let path = way.unix_socket().with_file_name("raw");
        let listener = tokio::net::UnixListener::bind(&path).expect("a free path");
        let accept = async move { Box::new(listener.accept().await.expect("a client").0) as Box<dyn ByteStream> };
        return (Target::unix(path), tokio::spawn(accept));
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("bound");
    let target = match way.carrier {
        Carrier::Stream => Target::from_streams("raw", move || TcpStream::connect(addr)),
        _ => way.target_at(addr),
    };
    (target, tokio::spawn(async move { Box::new(listener.accept().await.expect("a client").0) as Box<dyn ByteStream> }))
}

async fn accept_session(carrier: Carrier, stream: Box<dyn ByteStream>) -> Session {
    use qmux::ws::tungstenite::handshake::server::{Request, Response};

    if carrier == Carrier::WebSocket {
        let choose = |_: &Request, mut response: Response| {
            response.headers_mut().insert("sec-websocket-protocol", PROTOCOL.parse().expect("a header"));
            Ok(response)
        };
        let upgraded = qmux::ws::tokio_tungstenite::accept_hdr_async(accept_tls(stream, "http/1.1").await, choose);
        return qmux::ws::Upgraded::new(upgraded.await.expect("an upgrade")).with_alpn(PROTOCOL).accept();
    }
    let stream = if carrier == Carrier::Tcp { accept_tls(stream, PROTOCOL).await } else { stream };
    let config = qmux::Config::new(Version::QMux02);
    let transport = transport::Stream::new(stream, Version::QMux02, config.max_record_size);
    Session::accept(transport, config).await.expect("the client's parameters")
}

async fn accept_tls(stream: Box<dyn ByteStream>, protocol: &str) -> Box<dyn ByteStream> {
    let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(pair.signing_key.serialize_der().into());
    let config = rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().expect("TLS 1.3").with_no_client_auth();
    let mut config = config.with_single_cert(vec![pair.cert.der().clone()], key).expect("a key");
    config.alpn_protocols = vec![protocol.into()];
    Box::new(tokio_rustls::TlsAcceptor::from(Arc::new(config)).accept(stream).await.expect("a handshake"))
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
