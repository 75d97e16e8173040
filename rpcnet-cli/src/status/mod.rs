//! `rpcnet status`, which shows the live view of an admin endpoint.

mod report;

use std::{error::Error, time::Duration};

use http_body_util::{BodyExt, Empty, Limited};
use hyper::{Request, Uri, body::Bytes, client::conn::http1, header::HOST};
use hyper_util::rt::TokioIo;
use tokio::{net::TcpStream, time::timeout};

use self::report::Report;

/// Show a program's calls in flight, errors, clients and outgoing connections
///
/// The program needs the admin endpoint of the crate `rpcnet-admin`.
#[derive(Debug, clap::Args)]
pub(crate) struct Status {
    /// Address or URL of the admin endpoint, or its port on this machine
    #[arg(env = "RPCNET_ADMIN_ADDR", default_value = "127.0.0.1:9464")]
    address: String,
}

impl Status {
    pub(crate) async fn run(self) -> Result<Report, Box<dyn Error>> {
        let address = host_and_port(&self.address)?;
        let read = timeout(TIMEOUT, get_status(&address)).await;
        let read = read.unwrap_or_else(|_| Err(format!("no response within {TIMEOUT:?}").into()));
        let advice = "pass the address of the admin endpoint, not that of the RPC server";
        Ok(read.map_err(|error| format!("cannot read http://{address}/status: {error}; {advice}"))?)
    }
}

fn host_and_port(text: &str) -> Result<String, String> {
    let text = text.trim();
    if let Ok(port) = text.parse::<u16>() {
        return Ok(format!("127.0.0.1:{port}"));
    }
    let url = if text.contains("://") { text.parse::<Uri>() } else { format!("http://{text}").parse() };
    let url = url.ok().filter(|url| url.scheme_str() == Some("http"));
    let (host, port) = url.as_ref().and_then(|url| Some((url.host()?, url.port_u16()))).ok_or(INVALID_ADDRESS)?;
    // The endpoint's own variable may name all interfaces.
    let host = if ["0.0.0.0", "[::]"].contains(&host) { "localhost" } else { host };
    Ok(format!("{host}:{}", port.unwrap_or(DEFAULT_PORT)))
}

async fn get_status(address: &str) -> Result<Report, Box<dyn Error + Send + Sync>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(TcpStream::connect(address).await?)).await?;
    tokio::spawn(connection);
    let request = Request::get("/status").header(HOST, address).body(Empty::<Bytes>::new())?;
    let response = sender.send_request(request).await?;
    if !response.status().is_success() {
        return Err(format!("its status is {}", response.status()).into());
    }
    let body = Limited::new(response.into_body(), BYTES_MAX).collect().await?.to_bytes();
    Ok(Report::parse(&body)?)
}

const INVALID_ADDRESS: &str = "invalid address: use HOST:PORT or http://HOST:PORT; the admin endpoint has no TLS";
const DEFAULT_PORT: u16 = 9464;
const TIMEOUT: Duration = Duration::from_secs(10);
const BYTES_MAX: usize = 64 << 20;

#[cfg(test)]
mod tests {
    use rpcnet::{Client, ClientConfig, RpcError, Server, ServerConfig};
    use rpcnet_admin::Admin;

    use super::*;

    #[test]
    fn addresses_are_accepted_as_people_type_them() {
        for text in ["localhost:9464", " localhost ", "http://localhost:9464/status", "0.0.0.0:9464", "[::]:9464"] {
            assert_eq!(host_and_port(text).as_deref(), Ok("localhost:9464"), "{text}");
        }
        assert_eq!(host_and_port("9465").as_deref(), Ok("127.0.0.1:9465"));
        assert!(host_and_port("https://localhost").is_err());
    }

    #[tokio::test]
    async fn shows_the_errors_clients_and_connections_of_a_program() -> Result<(), Box<dyn Error>> {
        let fail = |_| async { Err::<Bytes, _>(RpcError::application("secret")) };
        let server = Server::builder(ServerConfig::development().build()?).register("fail", fail).start().await?;
        let admin = Admin::builder().with_server(server.monitor()).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
        let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
        client.call("fail", "secret").await.expect_err("as registered");
        let text = Status { address: admin.local_addr().to_string() }.run().await?.to_string();
        let has_row =
            |start: &[&str]| text.lines().any(|line| Vec::from_iter(line.split_whitespace()).starts_with(start));
        assert!(has_row(&["fail", "APPLICATION", "1"]), "{text}");
        assert!(has_row(&[&server.local_addr().to_string(), "connected"]), "{text}");
        assert!(text.contains("quic") && !text.contains("secret"), "{text}");
        Ok(())
    }
}
