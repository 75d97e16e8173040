//! Makes one call with rpcnet.

use anyhow::bail;
use interfaces::echo::EchoClient;
use rpcnet::{Client, ClientConfig};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let (Some(target), Some(ca)) = (arguments.next(), arguments.next()) else { bail!("usage: start-rpcnet TARGET CA") };
    let client = Client::connect(target, ClientConfig::builder().with_ca_cert(ca).build()?).await?;
    EchoClient::new(client).text(String::from("a")).await?;
    Ok(())
}
