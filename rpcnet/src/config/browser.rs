//! Stands for `client_transport` in a web page, whose sockets and TLS belong to the browser.

use super::ConnectionSettings;
use crate::ConfigError;

#[derive(Clone, Debug)]
pub(crate) struct TransportSettings;

#[derive(Clone, Debug, Default)]
pub(super) struct TransportDraft {}

impl TransportDraft {
    pub(super) fn check(self, _: &ConnectionSettings) -> Result<TransportSettings, ConfigError> {
        Ok(TransportSettings)
    }
}
