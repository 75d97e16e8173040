//! The endpoints of a server.

use std::{net::SocketAddr, sync::Arc};

use s2n_quic::provider::tls::rustls as quic_tls;

use super::{
    Connection, Socket,
    errors::{no_socket, refused},
    events::Recorder,
    handshake_limit::HandshakeAdmission,
    reset,
    settings::{self, LimitsByPeer, MtuByPath},
    udp::{ServerRole, SocketHandle, Steering},
    workarounds::{CertificateAlerts, FirstWindows, observe},
};
use crate::{
    RpcError, ServerConfig,
    carrier::{
        Connected,
        errors::not_bound,
        flow_control::{Windows, response_streams_of_client},
        tls,
    },
    sys,
};

/// Binds a port exclusively. Returns its address, and a socket for each endpoint.
pub(crate) fn bind(addr: SocketAddr, endpoints: usize) -> Result<(SocketAddr, Vec<Socket>), RpcError> {
    let sockets = sys::bind_port(addr, endpoints).map_err(|error| not_bound(addr, error))?;
    let addr = sockets[0].local_addr().map_err(|error| not_bound(addr, error))?;
    let with_role = |(socket, steering)| Socket::System(socket, Some(ServerRole::Fixed(steering)));
    let steering = Steering::group(sockets.len());
    Ok((addr, sockets.into_iter().zip(steering).map(with_role).collect()))
}

/// One endpoint of a server.
pub(crate) struct Listener {
    endpoint: s2n_quic::Server,
    config: ServerConfig,
    socket: SocketHandle,
}

impl Listener {
    /// Opens an endpoint that shares the limits of `admission`. Its task runs on the current runtime.
    pub(crate) fn open(
        socket: Socket,
        config: &ServerConfig,
        admission: &HandshakeAdmission,
    ) -> Result<Self, RpcError> {
        let server = config.settings();
        let connection = &config.settings().connection;
        let (tls, rejection) = tls::quic_server_tls(config)?;
        let ids = socket.connection_ids();
        let reset_secret = reset::secret(config, socket.local_addr().map_err(no_socket)?);
        // The reports on a socket that is handed over may belong to the next process.
        let keeps_socket = matches!(socket, Socket::System(_, Some(ServerRole::Fixed(_))));
        let (io, socket, controllers) = socket.open(connection).map_err(no_socket)?;
        let windows = Windows::of_server(connection);
        let response_streams = response_streams_of_client(connection.is_duplex, connection.quic_streams_max());
        let limits = settings::limits(connection, server.handshake_timeout, windows)?;
        let limits = limits.with_max_open_remote_unidirectional_streams(response_streams).map_err(refused)?;
        let (frame_observer, packet_filter) = observe(windows, Some(Arc::clone(&admission.accounts)));
        let admission = admission.for_another_endpoint();
        let recorder = Recorder {
            idle_timeout: connection.idle_timeout,
            records_certificates: server.verifies_clients(),
            makes_calls: connection.is_duplex,
            foreign_resets: None,
            server: Some((admission.clone(), rejection)),
        };
        let start = || -> Result<_, Box<dyn std::error::Error>> {
            let builder = s2n_quic::Server::builder()
                .with_tls(FirstWindows { tls: quic_tls::Server::from(tls), windows })?
                .with_io(io)?
                .with_limits(LimitsByPeer::new(limits, connection)?)?
                .with_endpoint_limits(admission.clone())?
                .with_address_token(admission.clone())?
                .with_mtu(MtuByPath { configured: connection.max_mtu })?
                .with_connection_id(ids)?
                .with_connection_close_formatter(CertificateAlerts)?
                .with_stateless_reset_token(reset_secret)?
                .with_event((recorder, frame_observer))?
                .with_packet_interceptor(packet_filter)?
                .with_congestion_controller(controllers)?;
            #[cfg(feature = "simulation")]
            let builder = builder.with_random(super::simulated::random::Randomness)?;
            Ok(builder.start()?)
        };
        let endpoint = start().map_err(refused)?;
        if connection.is_duplex || keeps_socket {
            socket.read_refusals();
        }
        Ok(Self { endpoint, config: config.clone(), socket })
    }

    /// Waits for the next connection. Returns `None` if the endpoint has ended. Cancel safe.
    pub(crate) async fn accept(&mut self) -> Option<Connected> {
        loop {
            let mut connection = self.endpoint.accept().await?;
            HandshakeAdmission::handshake_done(&mut connection);
            let handle = self.socket.connections.add(connection.handle());
            let settings = &self.config.settings().connection;
            // This fails if the connection is closed already.
            if let Ok(connected) = Connection::established(connection, handle, &self.socket, settings, None, None) {
                return Some(connected);
            }
        }
    }

    /// Ends the endpoint, and waits until its socket is closed.
    pub(crate) async fn close(self) {
        self.socket.end_and_wait().await;
    }
}
