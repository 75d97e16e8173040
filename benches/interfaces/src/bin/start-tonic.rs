//! Makes one call with tonic.

use anyhow::bail;
use interfaces::pb::{TextValue, echo_client::EchoClient};
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let (Some(url), Some(ca)) = (arguments.next(), arguments.next()) else { bail!("usage: start-tonic URL CA") };
    let tls = ClientTlsConfig::new().ca_certificate(Certificate::from_pem(std::fs::read(ca)?));
    let channel = Endpoint::from_shared(url)?.tls_config(tls)?.connect().await?;
    EchoClient::new(channel).text(TextValue { value: String::from("a") }).await?;
    Ok(())
}
