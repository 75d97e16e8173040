//! TLS handshakes on TCP, with the same settings and the same verification as for QUIC.

use std::io;

use rustls::{AlertDescription, CommonState, server::Acceptor};
use tokio::time::timeout;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, server::TlsStream};

use super::Socket;
use crate::{
    ClientConfig, ErrorKind, Executed, RpcError, ServerConfig,
    carrier::{
        byte_stream::{LINGER_TIME, linger, socket_error},
        qmux::{PROTOCOL, RemoteEnd},
        tls::{self, Versions},
    },
    config::parse_server_name,
    limits::{Accounts, Refusal},
    wire::printable,
};

/// Makes a client's handshake for `protocol`, and stores the server's certificates in `peer`.
pub(super) async fn connect(
    socket: Socket,
    protocol: &str,
    versions: Versions,
    server_name: &str,
    config: &ClientConfig,
    peer: &mut RemoteEnd,
) -> Result<Socket, RpcError> {
    let name = parse_server_name(server_name)?.to_owned();
    let (settings, log) = tls::client_tls_with(config, protocol.as_bytes(), versions)?;
    let explain = |error| match log.reason(server_name) {
        Some(reason) => RpcError::new(ErrorKind::Tls, Executed::No, reason),
        None if protocol != PROTOCOL && versions == Versions::Tls13 && may_lack_tls13(&error) => {
            socket_error(error).followed_by("; a proxy that only has TLS 1.2 needs `with_websocket_tls12`")
        }
        None => socket_error(error),
    };
    let mut stream = TlsConnector::from(settings).connect(name, socket).await.map_err(explain)?;
    let session = stream.get_mut().1;
    // HTTP servers need not support ALPN.
    if protocol == PROTOCOL && session.alpn_protocol().is_none() {
        return Err(other_protocol());
    }
    established(session, peer);
    Ok(Box::pin(stream))
}

/// Makes a server's handshake, and stores the client's certificates in `peer`. Returns the socket, and whether it
/// contains QMux instead of HTTP. Logs a failure, and counts a rejected certificate.
pub(crate) async fn accept(
    socket: Socket,
    config: &ServerConfig,
    accounts: &Accounts,
    peer: &mut RemoteEnd,
) -> Option<(Socket, bool)> {
    let protocols = [
        PROTOCOL.as_bytes(),
        #[cfg(feature = "websocket")]
        super::websocket::HTTP.as_bytes(),
    ];
    let mut stream = handshake(socket, &protocols, Versions::Tls13, config, accounts, peer).await?;
    let session = stream.get_mut().1;
    let is_qmux = session.alpn_protocol() == Some(PROTOCOL.as_bytes());
    established(session, peer);
    Some((Box::pin(stream), is_qmux))
}

/// Makes the handshake with the client of a gateway, and also returns its certificate chain. The send buffer keeps its
/// limit, because HTTP relies on the socket for backpressure.
#[cfg(feature = "gateway")]
pub(crate) async fn accept_http(
    socket: Socket,
    protocols: &[&[u8]],
    versions: Versions,
    config: &ServerConfig,
    accounts: &Accounts,
    addr: std::net::SocketAddr,
) -> Option<(Socket, Vec<Vec<u8>>)> {
    let peer = RemoteEnd::new(crate::Carrier::Tcp, addr);
    let stream = handshake(socket, protocols, versions, config, accounts, &peer).await?;
    let chain = peer_chain(stream.get_ref().1);
    Some((Box::pin(stream), chain))
}

async fn handshake(
    socket: Socket,
    protocols: &[&[u8]],
    versions: Versions,
    config: &ServerConfig,
    accounts: &Accounts,
    peer: &RemoteEnd,
) -> Option<TlsStream<Socket>> {
    let start = LazyConfigAcceptor::new(Acceptor::default(), socket).await;
    let start = start.inspect_err(|error| log_failure(config, accounts, peer, error)).ok()?;
    let client_groups = start.client_hello().named_groups().unwrap_or_default();
    let (settings, rejection) = tls::server_tls_with(config, protocols, versions, client_groups).ok()?;
    match start.into_stream(settings).into_fallible().await {
        Ok(stream) => Some(stream),
        Err((error, mut stream)) => {
            let alert = match cause(&error) {
                Some(rustls::Error::NoCertificatesPresented) => AlertDescription::CertificateRequired,
                _ => AlertDescription::HandshakeFailure,
            };
            if let Some(reason) = rejection.take(alert.into()) {
                accounts.refusals.count(Refusal::Certificate);
                accounts.log(peer.addr, "client refused: ", reason);
                let _ = timeout(LINGER_TIME, linger(&mut stream)).await;
            } else {
                log_failure(config, accounts, peer, &error);
            }
            None
        }
    }
}

fn log_failure(config: &ServerConfig, accounts: &Accounts, peer: &RemoteEnd, error: &io::Error) {
    let reason = match cause(error) {
        None if config.settings().verifies_clients() => {
            let cause = "the client closed the connection during TLS; a browser does so when it is asked for a \
                         certificate, so give pages a listener of their own";
            return accounts.log_abandoned_handshake(peer.addr, cause);
        }
        None => return accounts.log_abandoned_handshake(peer.addr, "the client closed the connection during TLS"),
        Some(rustls::Error::AlertReceived(alert)) => tls::describe_client_alert((*alert).into()),
        Some(rustls::Error::InvalidMessage(_)) => "the client does not use TLS; check its port and scheme".to_owned(),
        Some(rustls::Error::NoApplicationProtocol) => "the client offers no protocol (ALPN) of this server".to_owned(),
        Some(other) => format!("{other}; check that the client supports TLS 1.3 and a common cipher suite"),
    };
    accounts.log(peer.addr, "TLS handshake failed: ", printable(&reason));
}

/// Returns whether a server without TLS 1.3 causes this error.
fn may_lack_tls13(error: &io::Error) -> bool {
    use AlertDescription::{HandshakeFailure, ProtocolVersion};
    matches!(
        cause(error),
        Some(rustls::Error::PeerIncompatible(_) | rustls::Error::AlertReceived(HandshakeFailure | ProtocolVersion))
    )
}

fn established<D>(session: &mut rustls::ConnectionCommon<D>, peer: &mut RemoteEnd) {
    // The driver writes one batch at a time. Without a limit, it takes one system call.
    session.set_buffer_limit(None);
    peer.certificates = peer_chain(session);
}

fn peer_chain(session: &CommonState) -> Vec<Vec<u8>> {
    session.peer_certificates().unwrap_or_default().iter().map(|certificate| certificate.to_vec()).collect()
}

/// Converts an error of TLS. Returns `None` for other errors.
pub(in crate::carrier) fn explain(error: &io::Error) -> Option<RpcError> {
    let message = match cause(error)? {
        rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol) => return Some(other_protocol()),
        rustls::Error::AlertReceived(alert) if let Some(reason) = tls::explain_alert((*alert).into()) => {
            reason.to_owned()
        }
        rustls::Error::InvalidMessage(_) => "the peer does not use TLS: check the port and the scheme".to_owned(),
        other => format!("TLS failed: {other}; check that the peer supports TLS 1.3 and a common cipher suite"),
    };
    Some(RpcError::new(ErrorKind::Tls, Executed::Maybe, message))
}

fn cause(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

fn other_protocol() -> RpcError {
    let message =
        "the server on this TCP port does not speak rpcnet: check the port; behind a proxy that ends TLS, use `wss://`";
    RpcError::new(ErrorKind::Protocol, Executed::No, message)
}
