//! Records the addresses and certificates of peers, and reports failed handshakes.

use std::{mem, net::SocketAddr, sync::Arc};

use s2n_quic::provider::event::{ConnectionInfo, ConnectionMeta, Subscriber, events};
use s2n_quic_core::transport;

use super::{Admission, Handle, tls_alert, udp::system_ports};

/// Receives the TLS events of an endpoint.
pub(super) struct PeerWatch {
    /// Whether the peers' certificates are needed after the handshake.
    pub(super) records_certificates: bool,
    pub(super) on_started: Option<OnStarted>,
    pub(super) on_rejected: Option<OnRejected>,
    /// The admission control of a server.
    pub(super) admission: Option<Admission>,
}

/// Called with the peer's address when a handshake starts. The returned value is dropped once QUIC has removed the
/// connection and all handles to it are dropped.
pub(crate) type OnStarted = Box<dyn Fn(SocketAddr) -> Box<dyn Send> + Send>;

/// Called with the peer's address and the TLS alert for each handshake that this side has rejected.
pub(crate) type OnRejected = Box<dyn Fn(SocketAddr, u8) + Send>;

/// The data recorded from the events of one connection.
#[derive(Default)]
pub(super) struct PeerRecord {
    addr: Option<SocketAddr>,
    certificates: Vec<Vec<u8>>,
    /// The value returned by [`OnStarted`], which is dropped with this record.
    _started: Option<Box<dyn Send>>,
    /// The [`Admission`] slot of a handshake with a token, until the handshake completes or this record is dropped.
    slot: Option<Arc<()>>,
}

impl Subscriber for PeerWatch {
    type ConnectionContext = PeerRecord;

    fn create_connection_context(&mut self, _: &ConnectionMeta, _: &ConnectionInfo<'_>) -> PeerRecord {
        PeerRecord::default()
    }

    fn on_connection_started(
        &mut self,
        record: &mut PeerRecord,
        _: &ConnectionMeta,
        started: &events::ConnectionStarted<'_>,
    ) {
        let addr =
            system_ports::reveal(started.path.remote_addr.clone().into(), started.path.local_addr.clone().into());
        record.addr = Some(addr);
        record._started = self.on_started.as_ref().map(|on_started| on_started(addr));
        record.slot = self.admission.as_ref().and_then(Admission::start_handshake);
    }

    fn on_tls_exporter_ready(
        &mut self,
        record: &mut PeerRecord,
        _: &ConnectionMeta,
        ready: &events::TlsExporterReady<'_>,
    ) {
        if self.records_certificates {
            // This fails if the peer has no certificate.
            record.certificates = ready.session.peer_cert_chain_der().unwrap_or_default();
        }
    }

    fn on_tls_handshake_failed(
        &mut self,
        record: &mut PeerRecord,
        _: &ConnectionMeta,
        failed: &events::TlsHandshakeFailed<'_>,
    ) {
        let error: Option<&transport::Error> = failed.error.downcast_ref();
        let alert = error.and_then(|error| tls_alert(error.code.as_u64()));
        if let (Some(on_rejected), Some(addr), Some(alert)) = (&self.on_rejected, record.addr, alert) {
            on_rejected(addr, alert);
        }
    }
}

/// Returns the address from which the peer has made the handshake, or `None` if the connection is closed.
///
/// The peer's current address, in contrast, may be forged: s2n-quic 1.91 switches to the source address of a later
/// packet before it has validated that address.
pub(crate) fn handshake_addr(handle: &Handle) -> Option<SocketAddr> {
    handle.query_event_context(|record: &PeerRecord| record.addr).ok().flatten()
}

/// Releases the [`Admission`] slot of a completed handshake.
pub(super) fn release_slot(handle: &Handle) {
    // If the connection is closed, QUIC drops the slot with it.
    let _ = handle.clone().query_event_context_mut(|record: &mut PeerRecord| record.slot = None);
}

/// Removes and returns the peer's verified certificate chain. The chain is empty if the peer has no certificate, or if
/// it was not recorded.
pub(crate) fn take_certificates(handle: &Handle) -> Vec<Vec<u8>> {
    let taken = handle.clone().query_event_context_mut(|record: &mut PeerRecord| mem::take(&mut record.certificates));
    taken.unwrap_or_default()
}
