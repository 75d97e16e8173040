//! Decides which errors a server reports to its clients when it closes a connection.

use s2n_quic::provider::connection_close_formatter::{ConnectionClose, Context, Formatter, Production};
use s2n_quic_core::{application, transport};

use crate::carrier::{quic::errors::tls_alert, tls};

/// Tells a client why its certificate was rejected. By default, s2n-quic replaces all TLS alerts with a general one.
pub(crate) struct CertificateAlerts;

impl Formatter for CertificateAlerts {
    fn format_transport_error(&self, context: &Context<'_>, error: transport::Error) -> ConnectionClose<'_> {
        let is_about_certificate = tls_alert(error.code.as_u64()).and_then(tls::explain_alert).is_some();
        if is_about_certificate {
            // The error is sent without its reason text.
            return transport::Error::new(error.code.as_varint()).into();
        }
        DEFAULT.format_transport_error(context, error)
    }

    fn format_application_error(&self, context: &Context<'_>, error: application::Error) -> ConnectionClose<'_> {
        DEFAULT.format_application_error(context, error)
    }

    fn format_early_transport_error(&self, context: &Context<'_>, error: transport::Error) -> ConnectionClose<'_> {
        self.format_transport_error(context, error)
    }

    fn format_early_application_error(&self, context: &Context<'_>, error: application::Error) -> ConnectionClose<'_> {
        DEFAULT.format_early_application_error(context, error)
    }
}

const DEFAULT: &Production = &Production;
