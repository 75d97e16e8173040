//! The workarounds for s2n-quic 1.91.

mod close_formatter;
mod paths;
mod reassembly;
mod sent_buffers;
mod stream;
pub(super) mod system_ports;

pub(super) use close_formatter::CertificateAlerts;
pub(super) use paths::Paths;
pub(super) use reassembly::{Received, observe};
pub(crate) use sent_buffers::SentBuffers;
pub(crate) use stream::{ReceiveStream, SendStream};

/// Returns how many of `streams_max` streams must have ended before s2n-quic permits new ones.
pub(crate) fn streams_withheld(streams_max: usize) -> usize {
    streams_max / 10
}
