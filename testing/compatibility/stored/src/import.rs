//! The source that `rpcnet import` has written belongs to its user, so it must compile and serve unchanged.

use std::time::{Duration, UNIX_EPOCH};

use rpcnet::{prelude::*, stream};
use rpcnet_grpc::{GrpcGateway, Message, Status};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::{
    TestResult,
    imported::{
        proto,
        shop::v1::{
            Order,
            order::{Line, State},
            orders_server::{Orders, OrdersClient, OrdersServer},
        },
    },
};

struct Shop;

fn order(id: &str) -> Order {
    let lines = vec![Line { sku: "b".into(), amount: 2 }];
    Order { id: id.into(), lines, state: State::Shipped.into(), ..Order::default() }
}

impl Orders for Shop {
    async fn place(&self, request: Order) -> Result<Order, Status> {
        Ok(Order { placed_at: Some((UNIX_EPOCH + Duration::from_secs(61)).into()), ..request })
    }

    async fn get(&self, request: String) -> Result<Order, Status> {
        if request.is_empty() { Err(Status::not_found("no such order")) } else { Ok(order(&request)) }
    }

    async fn list(&self, (): ()) -> Result<impl Stream<Item = Result<Order, Status>>, Status> {
        Ok(stream::iter([Ok(order("a"))]))
    }

    async fn count(&self, request: Streaming<Order>) -> Result<u32, Status> {
        u32::try_from(request.count().await).map_err(Status::from_error)
    }

    async fn connect_(&self, request: Streaming<Order>) -> Result<impl Stream<Item = Result<Order, Status>>, Status> {
        Ok(request.map(|order| Ok(order?)))
    }
}

async fn start() -> TestResult<Server> {
    let server = Server::builder(ServerConfig::development().build()?);
    Ok(server.service(OrdersServer::new(Shop)).reflection().start().await?)
}

/// Makes a unary call with the Connect protocol, in the format `json` or `proto`. Returns the body of the response.
async fn post(gateway: &GrpcGateway, method: &str, format: &str, body: &[u8]) -> TestResult<Vec<u8>> {
    // HTTP/1.0 has no chunks, and closes the connection after the response.
    let head = format!(
        "POST /shop.v1.Orders/{method} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/{format}\r\n\
         Content-Length: {}\r\n\r\n",
        body.len()
    );
    let mut socket = TcpStream::connect(gateway.local_addr()).await?;
    socket.write_all(&[head.as_bytes(), body].concat()).await?;
    let mut response = Vec::new();
    socket.read_to_end(&mut response).await?;
    let end_of_head = response.windows(4).position(|bytes| bytes == b"\r\n\r\n").ok_or("no response")?;
    Ok(response.split_off(end_of_head + 4))
}

#[test]
fn imported_messages_encode_and_decode_as_protobuf() -> TestResult {
    let (line, bytes) = (Line { sku: "b".into(), amount: 2 }, b"\x0a\x01b\x10\x02".as_slice());
    assert_eq!(line.encode_to_vec()?, bytes);
    assert_eq!(Line::decode(bytes)?, line);
    Ok(())
}

#[tokio::test]
async fn the_imported_client_makes_each_kind_of_call() -> TestResult {
    let server = start().await?;
    let client = OrdersClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    assert_eq!(client.get("a".into()).await?, order("a"));
    assert_eq!(client.list(()).await?.next().await.transpose()?, Some(order("a")));
    assert_eq!(client.count(stream::iter([order("a"), order("b")])).await?, 2);
    assert_eq!(client.connect_(stream::iter([order("b")])).await?.next().await.transpose()?, Some(order("b")));
    Ok(())
}

#[tokio::test]
async fn the_gateway_serves_the_embedded_files() -> TestResult {
    let server = start().await?;
    let gateway = GrpcGateway::builder(server.channel(), proto()?).start("127.0.0.1:0").await?;
    let mut order = json!({
        "id": "a", "lines": [{"sku": "b", "amount": 2}], "state": "STATE_OPEN", "labels": {"gift": "yes"},
        "discount": "-3", "signature": "AQI=", "onDelivery": true, "validFor": "90s", "replaces": {"id": "c"},
    });
    let placed = post(&gateway, "Place", "json", order.to_string().as_bytes()).await?;
    order["placedAt"] = json!("1970-01-01T00:01:01Z");
    assert_eq!(serde_json::from_slice::<Value>(&placed)?, order);

    // The fields 1, 3 and 4: `id`, `lines` and `state`.
    assert_eq!(post(&gateway, "Get", "proto", b"\x0a\x01a").await?, b"\x0a\x01a\x1a\x05\x0a\x01b\x10\x02\x20\x05");
    let error: Value = serde_json::from_slice(&post(&gateway, "Get", "proto", b"").await?)?;
    assert_eq!((&error["code"], &error["message"]), (&json!("not_found"), &json!("no such order")));
    Ok(())
}
