//! Records what s2n-quic reports about each connection: its peer, and the measurements of its path.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use s2n_quic::{
    connection::Error,
    provider::event::{ConnectionInfo, ConnectionMeta as Meta, Subscriber, events},
};
use s2n_quic_core::transport;

use super::{
    errors::tls_alert,
    handshake_limit::HandshakeAdmission,
    reset::ForeignResets,
    workarounds::{Paths, reserved_addresses, system_ports},
};
use crate::{
    carrier::{
        Path,
        tls::{Rejection, describe_client_alert},
    },
    limits::{Accounts, CountedConnection, Refusal},
    wire::printable,
};

/// Receives the events of an endpoint.
pub(super) struct Recorder {
    pub(super) idle_timeout: Duration,
    /// Whether the peers' certificates are needed after the handshake.
    pub(super) records_certificates: bool,
    /// Whether this end makes calls, and so needs [`Path::has_expired`].
    pub(super) makes_calls: bool,
    /// A server's admission control, and the reason why it has rejected the last certificate.
    pub(super) server: Option<(HandshakeAdmission, Rejection)>,
    /// `None` on a server.
    pub(super) foreign_resets: Option<ForeignResets>,
}

/// The state of one connection. It is dropped once QUIC has removed the connection and all handles to it are dropped.
#[derive(Default)]
pub(super) struct Record {
    /// The address from which the peer has made the handshake. Its current address may be forged: see `workarounds`.
    pub(super) addr: Option<SocketAddr>,
    pub(super) certificates: Vec<Vec<u8>>,
    /// Whether the handshake has ended with the [suite of the first packets](crate::carrier::tls::INITIAL_SUITE).
    pub(super) has_initial_suite: bool,
    /// The number of bidirectional streams that the peer permits.
    pub(super) streams_max: u64,
    pub(super) path: Arc<Path>,
    pub(super) paths: Paths,
    /// When the data of a stream has last passed, and how long ago that was when the peer's last packet arrived.
    traffic_at: Duration,
    pub(super) quiet: Duration,
    /// The [`HandshakeAdmission`] slot of a server's connection, until the handshake completes.
    pub(super) slot: Option<Arc<()>>,
    handshake: Handshake,
    _counted: Option<CountedConnection>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Handshake {
    #[default]
    InProgress,
    /// TLS has failed at this end, which is logged already.
    Failed,
    Complete,
}

impl Record {
    #[inline]
    fn on_packet(&mut self, meta: &Meta, records_activity: bool) {
        self.paths.on_packet();
        if records_activity {
            self.path.record_activity(meta.timestamp.duration_since_start());
        }
    }
}

impl Subscriber for Recorder {
    type ConnectionContext = Record;

    fn create_connection_context(&mut self, _: &Meta, _: &ConnectionInfo<'_>) -> Record {
        Record::default()
    }

    fn on_connection_started(&mut self, record: &mut Record, _: &Meta, started: &events::ConnectionStarted<'_>) {
        let remote = reserved_addresses::reveal(started.path.remote_addr.clone().into());
        let addr = system_ports::reveal(remote, started.path.local_addr.clone().into());
        record.addr = Some(addr);
        if let Some(resets) = &mut self.foreign_resets {
            resets.add(started.path.remote_addr.clone().into(), &record.path);
        }
        if let Some((admission, _)) = &self.server {
            record._counted = Some(admission.accounts.count_connection(addr.into()));
            record.slot = Some(admission.start_handshake());
        }
    }

    fn on_endpoint_datagram_dropped(&mut self, _: &events::EndpointMeta, dropped: &events::EndpointDatagramDropped) {
        if let Some(resets) = &self.foreign_resets
            && matches!(dropped.reason, events::DatagramDropReason::UnknownDestinationConnectionId { .. })
        {
            resets.count();
        }
    }

    fn on_tls_exporter_ready(&mut self, record: &mut Record, _: &Meta, ready: &events::TlsExporterReady<'_>) {
        record.has_initial_suite =
            matches!(ready.session.cipher_suite(), events::CipherSuite::TLS_AES_128_GCM_SHA256 { .. });
        if self.records_certificates {
            // This fails if the peer has no certificate.
            record.certificates = ready.session.peer_cert_chain_der().unwrap_or_default();
        }
    }

    fn on_tls_handshake_failed(&mut self, record: &mut Record, _: &Meta, failed: &events::TlsHandshakeFailed<'_>) {
        record.handshake = Handshake::Failed;
        let (Some((HandshakeAdmission { accounts, .. }, rejection)), Some(addr)) = (&self.server, record.addr) else {
            return;
        };
        let error: Option<&transport::Error> = failed.error.downcast_ref();
        let alert = error.and_then(|error| tls_alert(error.code.as_u64()));
        if let Some(reason) = alert.filter(|_| self.records_certificates).and_then(|alert| rejection.take(alert)) {
            accounts.refusals.count(Refusal::Certificate);
            accounts.log(addr, "client refused: ", reason);
            return;
        }
        let cause = match alert {
            Some(alert) => format!("TLS alert {:?}", rustls::AlertDescription::from(alert)),
            None => printable(&failed.error.to_string()),
        };
        let advice = "check that it is an rpcnet client with a common cipher suite";
        accounts.log(addr, HANDSHAKE_FAILED, format_args!("{cause}; {advice}"));
    }

    fn on_handshake_status_updated(&mut self, record: &mut Record, _: &Meta, _: &events::HandshakeStatusUpdated) {
        // The first status is "complete".
        record.handshake = Handshake::Complete;
    }

    fn on_transport_parameters_received(
        &mut self,
        record: &mut Record,
        _: &Meta,
        received: &events::TransportParametersReceived<'_>,
    ) {
        record.streams_max = received.transport_parameters.initial_max_streams_bidi;
        // The shorter of the two timeouts applies. Zero means no timeout.
        let timeouts = [self.idle_timeout, received.transport_parameters.max_idle_timeout];
        record
            .path
            .set_idle_timeout(timeouts.into_iter().filter(|timeout| !timeout.is_zero()).min().unwrap_or_default());
    }

    #[inline]
    fn on_recovery_metrics(&mut self, record: &mut Record, meta: &Meta, metrics: &events::RecoveryMetrics<'_>) {
        record.paths.on_attempt(meta.timestamp.duration_since_start());
        record.path.record(metrics.pto_count, metrics.smoothed_rtt, metrics.min_rtt);
        record.path.record_congestion_window(metrics.congestion_window);
    }

    fn on_path_created(&mut self, record: &mut Record, _: &Meta, _: &events::PathCreated<'_>) {
        record.paths.on_address_change();
    }

    #[inline]
    fn on_packet_received(&mut self, record: &mut Record, meta: &Meta, _: &events::PacketReceived) {
        record.path.record_received();
        record.quiet = meta.timestamp.duration_since_start().saturating_sub(record.traffic_at);
        record.on_packet(meta, self.makes_calls);
    }

    #[inline]
    fn on_packet_sent(&mut self, record: &mut Record, meta: &Meta, _: &events::PacketSent) {
        record.path.send();
        record.on_packet(meta, self.makes_calls);
    }

    #[inline]
    fn on_tx_stream_progress(&mut self, record: &mut Record, meta: &Meta, progress: &events::TxStreamProgress) {
        record.traffic_at = meta.timestamp.duration_since_start();
        record.path.record_stream_bytes(progress.bytes);
    }

    #[inline]
    fn on_rx_stream_progress(&mut self, record: &mut Record, meta: &Meta, progress: &events::RxStreamProgress) {
        record.traffic_at = meta.timestamp.duration_since_start();
        record.path.record_stream_bytes_received(progress.bytes);
    }

    fn on_connection_closed(&mut self, record: &mut Record, _: &Meta, closed: &events::ConnectionClosed) {
        let (Some((HandshakeAdmission { accounts, .. }, _)), Some(peer)) = (&self.server, record.addr) else { return };
        match (record.handshake, closed.error) {
            (Handshake::Complete, Error::IdleTimerExpired { .. }) => accounts.log_lost(peer),
            (Handshake::InProgress, error) => log_handshake(accounts, peer, error),
            _ => {}
        }
    }
}

/// Logs why a connection has ended during its handshake.
fn log_handshake(accounts: &Accounts, peer: SocketAddr, error: Error) {
    match error {
        Error::IdleTimerExpired { .. } | Error::MaxHandshakeDurationExceeded { .. } => {
            accounts.log_abandoned_handshake(peer, "QUIC timed out");
        }
        Error::Transport { code, initiator, .. } if code != transport::Error::APPLICATION_ERROR.code => {
            let cause = match tls_alert(code.as_u64()) {
                Some(alert) if initiator.is_remote() => describe_client_alert(alert),
                _ => printable(&error.to_string()),
            };
            accounts.log(peer, HANDSHAKE_FAILED, cause);
        }
        // One of the ends has closed the connection without a fault.
        _ => {}
    }
}

const HANDSHAKE_FAILED: &str = "QUIC handshake failed: ";
