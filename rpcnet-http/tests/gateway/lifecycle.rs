//! Health, shutdown, mounting in another router, and servers that change.

use super::*;

async fn status(addr: SocketAddr, line: &str) -> Result<u16, Box<dyn Error>> {
    Ok(parse(&send(addr, line, "").await?)?.0)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readiness_fails_while_draining_and_without_the_server() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let addr = gateway.local_addr();
    let probe = exchange(addr, b"GET /readyz HTTP/1.0\r\nHost: 10.1.2.3\r\n\r\n").await?;
    assert_eq!(parse(&probe)?.0, 200);
    gateway.start_draining();
    assert_eq!([status(addr, "GET /readyz").await?, status(addr, "HEAD /livez").await?], [503, 200]);
    assert_eq!(post(addr, "trace", "", "").await?.0, 200);

    let (server, gateway) = start(|gateway| gateway).await?;
    server.shutdown_now().await;
    let addr = gateway.local_addr();
    assert_eq!([status(addr, "GET /readyz").await?, status(addr, "GET /livez").await?], [503, 200]);
    Ok(())
}

#[rpcnet::service(name = "shop.Orders")]
trait Gate {
    /// Returns an item, and another one when the gate opens.
    async fn pass(&self) -> Result<impl Stream<Item = Result<u8, ()>>, ()>;
}

struct MyGate(Arc<Notify>);

impl Gate for MyGate {
    async fn pass(&self) -> Result<impl Stream<Item = Result<u8, ()>>, ()> {
        let opened = Arc::clone(&self.0).notified_owned();
        Ok(stream::iter([Ok(1)]).chain(stream::once(async move {
            opened.await;
            Ok(2)
        })))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_closes_idle_connections_and_waits_for_streams() -> TestResult {
    let gate = Arc::new(Notify::new());
    let (_server, gateway) = serve(GateServer::new(MyGate(Arc::clone(&gate)))).await?;
    let mut silent = TcpStream::connect(gateway.local_addr()).await?;
    let mut idle = TcpStream::connect(gateway.local_addr()).await?;
    idle.write_all(b"GET /livez HTTP/1.1\r\n\r\n").await?;
    read_until(&mut idle, "ok\n").await?;
    let mut reader = begin(gateway.local_addr(), "pass").await?;
    read_until(&mut reader, "data: 1").await?;
    let clients = async {
        assert_eq!([idle.read(&mut [0]).await?, silent.read(&mut [0]).await?], [0, 0]);
        gate.notify_one();
        read_until(&mut reader, "event: end").await
    };
    let (is_complete, text) = tokio::join!(gateway.shutdown(Duration::from_secs(20)), clients);
    assert!(is_complete && text?.contains("data: 2"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_outlast_a_shutdown_get_an_error() -> TestResult {
    let orders = MyOrders::default();
    let hanging = Arc::clone(&orders.hanging);
    let (_server, gateway) = start_with(orders, |gateway| gateway).await?;
    let mut unary = begin(gateway.local_addr(), "hang").await?;
    hanging.notified().await;
    assert!(!gateway.shutdown(Duration::ZERO).await);
    let text = read_until(&mut unary, "}").await?;
    assert!(parse(&text)?.0 == 502 && text.contains("DRAINING") && text.contains("maybe"), "{text}");

    let (_server, gateway) = serve(GateServer::new(MyGate(Arc::default()))).await?;
    let mut reader = begin(gateway.local_addr(), "pass").await?;
    read_until(&mut reader, "data: 1").await?;
    assert!(!gateway.shutdown(Duration::ZERO).await);
    let text = read_until(&mut reader, "\r\n0\r\n\r\n").await?;
    assert!(text.contains("event: error") && text.contains("DRAINING"), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn serves_below_a_prefix_of_another_router() -> TestResult {
    let (server, _) = start(|gateway| gateway).await?;
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let gateway = Gateway::builder(client).with_public_url("/api/").into_service().await?;
    let app = axum::Router::new().route("/", axum::routing::get("home")).nest_service("/api", gateway.clone());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let addr = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, app).into_future());
    let call = async |method: &str, body: &str| {
        let mut connection = TcpStream::connect(addr).await?;
        let request = format!(
            "POST /api/shop.Orders.{method} HTTP/1.1\r\nHost: shop.example\r\nConnection: close\r\n\
             Authorization: Bearer secret\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        connection.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        connection.read_to_string(&mut response).await?;
        parse(&response)
    };
    assert_eq!(parse(&send(addr, "GET /", "").await?)?, (200, "home".to_owned()));
    assert!(send(addr, "GET /api/openapi.json", "").await?.contains(r#""servers":[{"url":"/api"}]"#));
    assert!(call("find", r#"{"id":7}"#).await?.1.contains(r#""id":7"#));
    assert!(call("watch", r#"{"to":1}"#).await?.1.contains("event: end"));
    assert_eq!(call("find", &" ".repeat(16 << 20)).await?.0, 413);
    assert!(gateway.shutdown(Duration::from_secs(20)).await);
    assert_eq!([call("trace", "").await?.0, status(addr, "GET /api/readyz").await?], [503, 503]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_methods_appear_without_a_restart() -> TestResult {
    let server = async |addr: SocketAddr, is_new: bool| -> Result<Server, Box<dyn Error>> {
        let builder = Server::builder(ServerConfig::development().with_bind_addr(addr).build()?);
        let builder = builder.service(OrdersServer::new(MyOrders::default())).reflection();
        Ok(if is_new { builder.service(FailingServer::new(MyFailing)) } else { builder }.start().await?)
    };
    let old = server(([127, 0, 0, 1], 0).into(), false).await?;
    let client = Client::connect(old.local_addr(), ClientConfig::development().build()?).await?;
    let gateway = Gateway::builder(client).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let addr = gateway.local_addr();
    assert_eq!(post(addr, "Failing.fail", r#"{"index":3}"#, "").await?.0, 404);
    old.shutdown(Duration::from_secs(20)).await;
    let _new = server(old.local_addr(), true).await?;
    assert_eq!(post(addr, "Failing.fail", r#"{"index":3}"#, "").await?.0, 409);
    assert!(send(addr, "GET /openapi.json", "").await?.contains("/shop.Orders.Failing.fail"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_requests_for_unknown_methods_share_their_refreshes() -> TestResult {
    let (server, gateway) = start(|gateway| gateway).await?;
    for response in futures::future::join_all((0..50).map(|_| post(gateway.local_addr(), "other", "", ""))).await {
        assert_eq!(response?.0, 404);
    }
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let usage = rpcnet::reflection::ReflectionClient::new(client).usage_by_caller_schema().await?;
    let refreshes: u64 =
        usage.methods.iter().filter(|used| used.method.ends_with(".services")).map(|used| used.calls).sum();
    assert!((2..10).contains(&refreshes), "{refreshes}");
    Ok(())
}

#[tokio::test]
async fn connection_outlasts_a_balancer_between_requests_but_not_within_a_head() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let mut stream = TcpStream::connect(gateway.local_addr()).await?;
    for _ in 0..2 {
        stream.write_all(b"GET /livez HTTP/1.1\r\n\r\n").await?;
        read_until(&mut stream, "ok\n").await?;
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(600)).await;
        tokio::time::resume();
    }
    let (_server, gateway) = start(|gateway| {
        gateway.with_idle_timeout(Duration::from_secs(3600)).with_stall_timeout(Duration::from_millis(200))
    })
    .await?;
    let mut stream = TcpStream::connect(gateway.local_addr()).await?;
    stream.write_all(b"GET /livez HTTP/1.1\r\n\r\n").await?;
    read_until(&mut stream, "ok\n").await?;
    stream.write_all(b"GET /livez HTTP/1.1\r\n").await?;
    tokio::time::timeout(Duration::from_secs(60), stream.read_to_end(&mut Vec::new())).await??;
    Ok(())
}
