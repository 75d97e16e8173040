//! Checks whether a port on another host is closed.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use rpcnet::__internal::sockets::wait_closed;
use tokio::{sync::Semaphore, time::timeout};

/// Limits the number of concurrent checks. Each one has a socket, so a hostile member that causes many checks could
/// otherwise use up the file descriptors of the process.
pub(super) struct PortChecks(Arc<Semaphore>);

impl PortChecks {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(CHECKS_MAX)))
    }

    /// Returns a check that resolves to the result of [`is_port_closed`], or `None` if too many checks are running.
    pub(super) fn start(
        &self,
        from: SocketAddr,
        addr: SocketAddr,
    ) -> Option<impl Future<Output = bool> + Send + use<>> {
        let permit = Arc::clone(&self.0).try_acquire_owned().ok()?;
        Some(async move {
            let is_closed = is_port_closed(from, addr).await;
            drop(permit);
            is_closed
        })
    }
}

/// Returns whether the host reports that no process uses this UDP port. Returns `false` if there is no such report
/// within half a second.
async fn is_port_closed(from: SocketAddr, addr: SocketAddr) -> bool {
    // The simulated network reports no closed ports.
    !crate::environment::is_simulated() && timeout(LIMIT, wait_closed(from.ip(), addr)).await.is_ok()
}

/// The timeout of the whole check. It equals the default timeout of the probe that runs at the same time.
const LIMIT: Duration = Duration::from_millis(500);
/// The maximum number of concurrent checks. The membership protocol checks the owners of at most this many names at a
/// time.
const CHECKS_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use tokio::net::UdpSocket;

    use super::*;

    #[test]
    fn the_number_of_concurrent_port_checks_is_limited() {
        let checks = PortChecks::new();
        let addr = SocketAddr::from(([127, 0, 0, 1], 1));
        let running: Vec<_> = (0..100).filter_map(|_| checks.start(addr, addr)).collect();
        assert_eq!(running.len(), CHECKS_MAX);
        drop(running);
        assert!(checks.start(addr, addr).is_some());
    }

    #[tokio::test]
    async fn only_closed_ports_are_reported() {
        let open = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
        let addr = open.local_addr().expect("it is bound");
        let from = ([127, 0, 0, 1], 0).into();
        assert!(!is_port_closed(from, addr).await);
        drop(open);
        assert!(is_port_closed(from, addr).await);
        let any = ([0_u16; 8], 0).into();
        assert!(is_port_closed(any, addr).await);
    }
}
