//! Runs `rpcnet list` and `rpcnet describe` against a server.

use rpcnet::{Server, ServerConfig, Streaming, prelude::*, stream};
use serde::{Deserialize, Serialize};

use crate::common::{TestResult, check, run};

#[derive(Serialize, Deserialize)]
struct Order {
    lines: Vec<Line>,
    note: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Line {
    product: String,
    #[serde(default)]
    count: u32,
}

#[derive(Debug, Serialize, Deserialize)]
enum OrderError {
    SoldOut(String),
    Closed,
}

/// Takes orders.
#[rpcnet::service(name = "shop.Orders")]
trait Orders {
    /// Places an order.
    ///
    /// Returns its number.
    #[rpc(idempotent, timeout = "2s")]
    async fn place(&self, order: Order, express: bool) -> Result<u64, OrderError>;
    async fn updates(&self, chunks: Streaming<u8>) -> Result<impl Stream<Item = Result<String, String>>, String>;
}

struct MyOrders;

impl Orders for MyOrders {
    async fn place(&self, order: Order, _: bool) -> Result<u64, OrderError> {
        Ok(order.lines.iter().map(|line| u64::from(line.count)).sum())
    }

    async fn updates(&self, _: Streaming<u8>) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(stream::iter([]))
    }
}

async fn start() -> Result<Server, Box<dyn std::error::Error>> {
    let config = ServerConfig::development().build()?;
    Ok(Server::builder(config).reflection().service(OrdersServer::new(MyOrders)).start().await?)
}

const PLACE: &str = r#"
    /// Places an order.
    ///
    /// Returns its number.
    #[rpc(idempotent, timeout = "2s")]
    async fn place(&self, order: Order, express: bool) -> Result<u64, OrderError>;
"#;

const TYPES: &str = "
struct Line {
    product: String,
    #[serde(default)]
    count: u32,
}

struct Order {
    lines: Vec<Line>,
    note: Option<String>,
}

enum OrderError {
    SoldOut(String),
    Closed,
}
";

#[tokio::test(flavor = "multi_thread")]
async fn prints_services_methods_and_types() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    check(&["list", &addr], 0, r#"["rpcnet.Reflection","shop.Orders"]"#)?;
    check(&["list", &addr, "--format", "text"], 0, "rpcnet.Reflection\nshop.Orders\n")?;

    let updates = "
    async fn updates(&self, requests: Streaming<u8>) -> Result<impl Stream<Item = Result<String, String>>, String>;
";
    let (_, text) = run(&["describe", &addr, "shop.Orders", "--format", "text"])?;
    assert_eq!(text, format!("/// Takes orders.\ntrait shop.Orders {{{PLACE}{updates}}}\n{TYPES}"));
    let (_, text) = run(&["describe", &addr, "shop.Orders.place", "--format", "text"])?;
    assert_eq!(text, format!("/// Takes orders.\ntrait shop.Orders {{{PLACE}}}\n{TYPES}"));
    check(&["describe", &addr, "--format", "text"], 0, "\n\n/// Takes orders.\ntrait shop.Orders {")?;

    let field = r#"{"name":"count","type":{"primitive":"u32"},"optional":true}"#;
    check(&["describe", &addr, "shop.Orders"], 0, field)
}

#[tokio::test(flavor = "multi_thread")]
async fn explains_unknown_names() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    check(&["describe", &addr, "Orders"], 1, "the server has no service `Orders`")?;
    check(&["describe", &addr, "shop.Order.place"], 1, "the server has no service `shop.Order.place`")?;
    check(&["describe", &addr, "shop.Orders.cancel"], 1, "the service `shop.Orders` has no method `cancel`")?;
    let silent = Server::builder(ServerConfig::development().build()?).start().await?;
    check(&["list", &silent.local_addr().to_string()], 1, "add `ServerBuilder::reflection`")
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Key {
    Number(u64),
}

#[rpcnet::service]
trait Keys {
    async fn first(&self) -> Result<Key, String>;
}

impl Keys for () {
    async fn first(&self) -> Result<Key, String> {
        Ok(Key::Number(1))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn warns_about_types_that_are_not_described() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).reflection().service(KeysServer::new(()));
    let server = server.start().await?;
    let warning = "warning: in `Keys`, `Key` is not described: add `#[derive(schemars::JsonSchema)]`";
    check(&["describe", &server.local_addr().to_string()], 0, warning)
}

#[derive(Serialize, Deserialize)]
struct User {
    #[serde(skip_serializing)]
    #[expect(dead_code, reason = "the type is only described")]
    second_factor: Option<String>,
}

#[rpcnet::service]
trait Users {
    async fn find(&self) -> User {
        User { second_factor: None }
    }
}

impl Users for () {}

#[tokio::test(flavor = "multi_thread")]
async fn warns_about_fields_that_are_never_written() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).reflection().service(UsersServer::new(()));
    let server = server.start().await?;
    let warning = "warning: in `Users`, `User.second_factor` is never written";
    check(&["describe", &server.local_addr().to_string(), "Users.find"], 0, warning)
}
