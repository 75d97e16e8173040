//! Detects local reasons why a server can't be reached, such as a socket of the wrong address family. Does no I/O.

use std::{io, net::SocketAddr};

use crate::{ErrorKind, Executed, RpcError};

/// Returns the addresses that a socket bound to `from` can send to.
///
/// # Errors
///
/// Returns an error if all addresses belong to a different address family than `from`.
pub(crate) fn reachable(from: Option<SocketAddr>, mut addrs: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, RpcError> {
    let (Some(from), Some(first)) = (from, addrs.first().copied()) else { return Ok(addrs) };
    addrs.retain(|to| is_of_family(from, *to));
    if !addrs.is_empty() {
        return Ok(addrs);
    }
    let (own, other) = if from.is_ipv4() { ("IPv4", "IPv6") } else { ("IPv6", "IPv4") };
    let message = format!(
        "with_bind_addr: cannot connect to the {other} address {first} from the {own} address {from}: bind to an {other} \
         address, or remove `with_bind_addr`"
    );
    Err(RpcError::new(ErrorKind::Configuration, Executed::No, message))
}

fn is_of_family(from: SocketAddr, to: SocketAddr) -> bool {
    // A socket on `[::]` supports both address families.
    from.ip().to_canonical().is_ipv4() == to.ip().to_canonical().is_ipv4()
        || from.is_ipv6() && from.ip().is_unspecified()
}

/// Returns the error for packets that the system cannot send, or that the network reports as undeliverable.
pub(super) fn unreachable_error(from: Option<SocketAddr>, error: &io::Error) -> RpcError {
    let (may_pass, message) = match (error.kind(), from) {
        (io::ErrorKind::PermissionDenied, _) => {
            (false, "packets to the server are blocked by this machine's firewall: allow UDP to its port".into())
        }
        (io::ErrorKind::InvalidInput | io::ErrorKind::AddrNotAvailable, Some(from)) => {
            (false, format!("cannot send to the server from {from}: change or remove `with_bind_addr`"))
        }
        (io::ErrorKind::InvalidInput, None) => {
            (false, "cannot send to the server's address: check address and port".into())
        }
        _ => (true, "no route to the server: check this machine's network and the server's address".into()),
    };
    let source = error.raw_os_error().map_or_else(|| error.kind().into(), io::Error::from_raw_os_error);
    let error = RpcError::new(ErrorKind::Connection, Executed::No, message).with_source(source);
    if may_pass { error.by_refusal() } else { error }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn the_bind_address_determines_the_reachable_address_families() {
        let both = [addr("[::1]:1"), addr("127.0.0.1:1")];
        let cases = [
            (None, &both[..]),
            (Some("0.0.0.0:0"), &both[1..]),
            (Some("127.0.0.1:0"), &both[1..]),
            (Some("[::1]:0"), &both[..1]),
            (Some("[::]:0"), &both[..]),
        ];
        for (from, expected) in cases {
            assert_eq!(reachable(from.map(addr), both.to_vec()).expect("some"), expected, "{from:?}");
        }
    }

    #[test]
    fn a_bind_address_of_the_wrong_family_is_a_configuration_error_that_names_both_addresses() {
        for (from, to) in [("0.0.0.0:0", "[::1]:1"), ("[::1]:0", "127.0.0.1:1")] {
            let error = reachable(Some(addr(from)), vec![addr(to)]).expect_err("the other family");
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Configuration, Executed::No));
            let message = error.to_string();
            assert!(message.contains(from) && message.contains(to) && message.contains("with_bind_addr"), "{message}");
        }
    }

    #[test]
    fn the_error_for_an_unreachable_server_names_the_local_cause() {
        use io::ErrorKind as Kind;
        let check = |kind: Kind, from: Option<&str>, part: &str, may_pass: bool| {
            let error = unreachable_error(from.map(addr), &kind.into());
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No));
            assert!(error.to_string().contains(part), "{error}");
            assert_eq!(error.is_refusal(), may_pass, "{error}");
        };
        check(Kind::PermissionDenied, None, "firewall", false);
        check(Kind::NetworkUnreachable, None, "no route", true);
        check(Kind::HostUnreachable, Some("10.0.0.1:0"), "no route", true);
        check(Kind::InvalidInput, Some("127.0.0.1:0"), "from 127.0.0.1:0", false);
        check(Kind::InvalidInput, None, "address and port", false);
    }
}
