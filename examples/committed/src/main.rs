//! A service whose generated code is committed. `rpcnet-gen` generates `generated/` from `shop.rpc.rs`:
//!
//! ```text
//! rpcnet-gen --input src/shop.rpc.rs --output src/generated
//! ```
//!
//! With `--check`, it only checks whether the generated code is up to date.

#[path = "generated/shop/mod.rs"]
mod shop;
mod stock;

use rpcnet::{prelude::*, stream};
use shop::{Item, ShopClient, ShopServer};
use stock::Stock;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let config = ServerConfig::development().build()?;
    let server = Server::builder(config).service(ShopServer::new(Stock::default())).start().await?;

    let client = ShopClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let delivery = [Item::new("apple", 12), Item::new("pear", 3)];
    client.deliver("the farm".into(), stream::iter(delivery)).await?;
    client.buy(Item::new("apple", 2)).await?;

    let mut shelves = client.shelves().await?;
    while let Some(item) = shelves.next().await {
        let Item { name, amount } = item?;
        print(&format!("{name}: {amount}"));
    }
    Ok(())
}

#[expect(clippy::print_stdout, reason = "the output of the example")]
fn print(line: &str) {
    println!("{line}");
}
