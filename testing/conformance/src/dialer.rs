//! The service of a program that can only dial in.

/// Opens connections on which the program serves `Conformance`.
#[rpcnet::service(lock = "dialer.lock")]
pub(crate) trait Dialer {
    /// Connects to `port` on the same host and carrier. `server` is 0, or a result of `Conformance.start_server`.
    async fn dial(&self, port: u16, server: u16) -> Result<(), String>;
}
