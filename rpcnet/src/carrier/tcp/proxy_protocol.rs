//! Reads the header of the PROXY protocol, with which a TCP balancer names its client.

use std::{net::SocketAddr, time::Duration};

use proxy_header::{Error, ParseConfig, ProxyHeader};
use tokio::{io::AsyncReadExt, net::TcpStream, time::timeout};

/// The reason why a balancer's connection names no client.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyHeaderError {
    /// The connection has ended or stayed silent before its first byte, as a check of the port does.
    #[error("the connection is empty")]
    Empty,
    /// The connection begins with other bytes.
    #[error(
        "the connection begins without a valid PROXY header; turn that protocol on at the balancer, or remove its \
         address from `with_proxy_protocol_from`"
    )]
    Invalid,
    /// The header exceeds the maximum size.
    #[error("the PROXY header is larger than {HEADER_BYTES_MAX} bytes; let the balancer send fewer extensions")]
    TooLarge,
    /// The connection has ended or has stalled within the header.
    #[error("the PROXY header is not complete within {HEADER_TIME:?}; check the balancer")]
    Incomplete,
}

/// Consumes the header and no further byte. Returns the client's address, or `balancer` if the header names none, as in
/// a health check.
///
/// # Errors
///
/// Fails if the header is missing, malformed, too large or late.
pub async fn read_proxy_header(stream: &mut TcpStream, balancer: SocketAddr) -> Result<SocketAddr, ProxyHeaderError> {
    let mut consumed = Vec::new();
    match timeout(HEADER_TIME, read(stream, &mut consumed)).await.unwrap_or(Err(ProxyHeaderError::Incomplete)) {
        Err(ProxyHeaderError::Incomplete) if consumed.is_empty() => Err(ProxyHeaderError::Empty),
        client => Ok(client?.unwrap_or(balancer)),
    }
}

/// Waits for the first bytes of a health check, and discards its header if it has one. Balancers send one to all ports
/// of a server, but a kubelet sends none.
pub async fn skip_proxy_header(stream: &mut TcpStream) {
    let mut first = [0; SIGNATURE_V1.len()];
    let Ok(count) = stream.peek(&mut first).await else { return };
    if [SIGNATURE_V1, SIGNATURE_V2].iter().any(|signature| signature.starts_with(&first[..count])) {
        // The rest of an invalid header fails as HTTP.
        let _ = timeout(HEADER_TIME, read(stream, &mut Vec::new())).await;
    }
}

/// Returns whether a connection begins with the signature of a header.
pub(crate) fn is_header(first: &[u8]) -> bool {
    first.starts_with(SIGNATURE_V1) || first.starts_with(SIGNATURE_V2)
}

async fn read(stream: &mut TcpStream, consumed: &mut Vec<u8>) -> Result<Option<SocketAddr>, ProxyHeaderError> {
    let mut arrived = [0; PEEK_BYTES];
    loop {
        let count = stream.peek(&mut arrived).await.ok().filter(|count| *count > 0);
        let count = count.ok_or(ProxyHeaderError::Incomplete)?;
        let before = consumed.len();
        consumed.extend_from_slice(&arrived[..count]);
        let header = parse(consumed)?;
        let of_header = header.as_ref().map_or(count, |header| header.bytes - before);
        stream.read_exact(&mut arrived[..of_header]).await.map_err(|_| ProxyHeaderError::Incomplete)?;
        if let Some(header) = header {
            return Ok(header.client);
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
struct Header {
    client: Option<SocketAddr>,
    bytes: usize,
}

/// Returns the header at the start of `data`, or `None` if it needs more bytes.
fn parse(data: &[u8]) -> Result<Option<Header>, ProxyHeaderError> {
    // Version 2 announces the size of its rest after the command and the address family. The library limits version 1.
    if let Some(&[_, _, high, low, ..]) = data.strip_prefix(SIGNATURE_V2)
        && FIXED_BYTES_V2 + usize::from(u16::from_be_bytes([high, low])) > HEADER_BYTES_MAX
    {
        return Err(ProxyHeaderError::TooLarge);
    }
    match ProxyHeader::parse(data, ParseConfig { include_tlvs: false, ..ParseConfig::default() }) {
        Ok((header, bytes)) => Ok(Some(Header { client: header.proxied_address().map(|ends| ends.source), bytes })),
        Err(Error::BufferTooShort) => Ok(None),
        Err(_) => Err(ProxyHeaderError::Invalid),
    }
}

const SIGNATURE_V1: &[u8] = b"PROXY ";
const SIGNATURE_V2: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
const FIXED_BYTES_V2: usize = 16;

/// Leaves room for extensions, such as the names in a client's certificate.
const HEADER_BYTES_MAX: usize = 4096;

/// The shortest timeout that the specification permits. It covers a retransmission.
const HEADER_TIME: Duration = Duration::from_secs(3);

/// Holds a header without large extensions.
const PEEK_BYTES: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    fn version_2(command: u8, family: u8, rest: &[u8]) -> Vec<u8> {
        [SIGNATURE_V2, &[command, family], &(rest.len() as u16).to_be_bytes(), rest].concat()
    }

    #[test]
    fn each_form_is_read_when_its_last_byte_has_arrived() {
        let ends = [192, 0, 2, 7, 10, 0, 0, 1, 0, 9, 1, 187];
        for (header, client) in [
            (b"PROXY TCP4 192.0.2.7 10.0.0.1 9 443\r\n".to_vec(), Some("192.0.2.7:9")),
            (b"PROXY TCP6 2001:db8::7 ::1 9 443\r\n".to_vec(), Some("[2001:db8::7]:9")),
            (b"PROXY UNKNOWN\r\n".to_vec(), None),
            (version_2(0x21, 0x11, &ends), Some("192.0.2.7:9")),
            (version_2(0x21, 0x11, &[&ends[..], &[4, 3, 232], &[0; 1000]].concat()), Some("192.0.2.7:9")),
            (version_2(0x20, 0x00, &[]), None),
            (version_2(0x20, 0x11, &ends), None),
        ] {
            for length in 0..header.len() {
                assert_eq!(parse(&header[..length]), Ok(None), "{length} bytes of {header:?}");
            }
            let expected = Header { client: client.map(|addr| addr.parse().expect("an address")), bytes: header.len() };
            assert_eq!(parse(&[&header[..], b"\x16\x03\x01"].concat()), Ok(Some(expected)));
        }
    }

    #[test]
    fn malformed_and_oversized_headers_are_refused_before_their_end() {
        let endless = [SIGNATURE_V1, b"TCP4 ", &[b'1'; 100]].concat();
        for data in
            [&b"\x16\x03\x01"[..], b"POST /Orders.find HTTP/1.1", b"PROXY TCP4 host 10.0.0.1 9 443\r\n", &endless]
        {
            assert_eq!(parse(data), Err(ProxyHeaderError::Invalid), "{data:?}");
        }
        let large = version_2(0x21, 0x11, &[0; HEADER_BYTES_MAX]);
        assert_eq!(parse(&large[..FIXED_BYTES_V2]), Err(ProxyHeaderError::TooLarge));
    }
}
