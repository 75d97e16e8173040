//! Checks whether a port on another host is closed.

use std::{io::ErrorKind, net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    net::UdpSocket,
    sync::Semaphore,
    time::{sleep, timeout},
};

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
///
/// A connected socket receives ICMP errors on all systems. The gossip socket is not connected, so it would need an
/// error queue, which only Linux has.
async fn is_port_closed(from: SocketAddr, addr: SocketAddr) -> bool {
    // The simulated network reports no closed ports.
    !crate::environment::is_simulated() && timeout(LIMIT, wait_closed(from, addr)).await.unwrap_or(false)
}

async fn wait_closed(from: SocketAddr, addr: SocketAddr) -> bool {
    let unspecified = if addr.is_ipv4() { [0, 0, 0, 0].into() } else { [0_u16; 8].into() };
    let ip = if from.is_ipv4() == addr.is_ipv4() { from.ip() } else { unspecified };
    let Ok(socket) = UdpSocket::bind((ip, 0)).await else { return false };
    if socket.connect(addr).await.is_err() {
        return false;
    }
    loop {
        // A node that is still running ignores empty datagrams.
        let refused = match socket.send(&[]).await {
            Ok(_) => timeout(REPEAT_AFTER, socket.recv(&mut [0])).await.is_ok_and(|received| is_refusal(&received)),
            error => is_refusal(&error),
        };
        if refused {
            return true;
        }
        sleep(REPEAT_AFTER).await;
    }
}

fn is_refusal(result: &std::io::Result<usize>) -> bool {
    result.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

/// The timeout of the whole check. It equals the default timeout of the probe that runs at the same time.
const LIMIT: Duration = Duration::from_millis(500);
const REPEAT_AFTER: Duration = Duration::from_millis(100);
/// The maximum number of concurrent checks. The membership protocol checks the owners of at most this many names at a
/// time.
const CHECKS_MAX: usize = 16;

#[cfg(test)]
mod tests {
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
