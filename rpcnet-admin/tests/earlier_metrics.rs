//! A process has one recorder, so this test is a program of its own.

#![cfg(feature = "metrics-0-24")]

use std::error::Error;

use rpcnet_admin::{Admin, Metrics};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

#[tokio::test]
async fn metrics_of_both_versions_are_exported() -> Result<(), Box<dyn Error>> {
    let admin = Admin::builder().with_metrics(Metrics::install()?).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    metrics_0_24::counter!("orders", "shop" => "north").increment(2);
    metrics::counter!("orders", "shop" => "north").increment(1);
    metrics_0_24::gauge!("stock").set(5.0);
    metrics_0_24::histogram!("price").record(7.0);
    let mut stream = TcpStream::connect(admin.local_addr()).await?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    for line in [r#"orders_total{shop="north"} 3"#, "stock 5", "price_sum 7"] {
        assert!(text.lines().any(|exported| exported == line), "no `{line}` in {text}");
    }
    Ok(())
}
