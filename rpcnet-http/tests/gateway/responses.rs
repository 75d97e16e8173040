//! The parts of HTTP that a handler sees and sets.

use super::*;

#[rpcnet::service]
trait Pages {
    /// Sets the entries as its response metadata, and fails if one is `fail`.
    async fn set(&self, entries: BTreeMap<String, String>) -> Result<String, String>;
    async fn visitor(&self) -> String;
}

#[derive(Clone)]
struct Visitor(&'static str);

struct MyPages;

impl Pages for MyPages {
    async fn set(&self, entries: BTreeMap<String, String>) -> Result<String, String> {
        let context = Context::current().ok_or("no context")?;
        for (name, value) in &entries {
            context.insert_response_metadata(name, value.clone()).map_err(|error| error.to_string())?;
        }
        if entries.contains_key("fail") { Err("failed".into()) } else { Ok("done".into()) }
    }

    async fn visitor(&self) -> String {
        let context = Context::current().expect("a call");
        let visitor = context.extension::<axum::http::Extensions>().and_then(|all| all.get::<Visitor>());
        visitor.map_or_else(|| context.peer_addr().expect("a peer").to_string(), |visitor| visitor.0.to_owned())
    }
}

async fn pages() -> Result<(Server, GatewayBuilder<rpcnet::channels::ServerChannel>), Box<dyn Error>> {
    let server = Server::builder(ServerConfig::development().build()?).service(PagesServer::new(MyPages));
    let server = server.start().await?;
    let gateway = Gateway::builder(server.channel()).with_bind_addr(([127, 0, 0, 1], 0));
    Ok((server, gateway))
}

fn request(method: &str, headers: &str, body: &[u8]) -> Vec<u8> {
    let length = body.len();
    let head = format!(
        "POST /Pages.{method} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}Content-Length: {length}\r\n\r\n"
    );
    [head.as_bytes(), body].concat()
}

async fn set(gateway: &Gateway, entries: &str) -> Result<String, Box<dyn Error>> {
    exchange(gateway.local_addr(), &request("set", "", format!(r#"{{"entries":{{{entries}}}}}"#).as_bytes())).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_chooses_the_status_of_its_success() -> TestResult {
    let (_server, gateway) = pages().await?;
    let gateway = gateway.start().await?;
    let done = r#""done""#;
    for (chosen, status, body) in
        [("201", 201, done), ("204", 204, ""), ("304", 304, ""), ("500", 200, done), ("new", 200, done)]
    {
        let response = set(&gateway, &format!(r#""{}":"{chosen}""#, rpcnet_http::STATUS_METADATA)).await?;
        assert_eq!(parse(&response)?, (status, body.to_owned()));
    }
    assert_eq!(parse(&set(&gateway, r#""rpcnet-http-status":"201","fail":"""#).await?)?.0, 422);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_sets_several_cookies_and_the_caching_of_its_success() -> TestResult {
    let (_server, gateway) = pages().await?;
    let gateway = gateway.with_response_header("Set-Cookie").with_response_header("Cache-Control").start().await?;
    let lines = async |entries: &str, name: &str| -> Result<Vec<String>, Box<dyn Error>> {
        Ok(set(&gateway, entries)
            .await?
            .lines()
            .filter_map(|line| line.strip_prefix(name))
            .map(str::to_owned)
            .collect())
    };
    let cookies = r#""set-cookie":"a=1","set-cookie.2":"b=2","set-cookie.3":"c=3""#;
    assert_eq!(lines(cookies, "set-cookie: ").await?, ["a=1", "b=2", "c=3"]);
    assert_eq!(lines(cookies, "cache-control: ").await?, ["no-store"]);
    assert_eq!(lines(r#""cache-control":"max-age=60""#, "cache-control: ").await?, ["max-age=60"]);
    assert_eq!(lines(r#""cache-control":"max-age=60","fail":"""#, "cache-control: ").await?, ["no-store"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn byte_order_mark_is_ignored_and_other_forms_of_a_body_are_named() -> TestResult {
    let (_server, gateway) = pages().await?;
    let gateway = gateway.start().await?;
    for (headers, body, status, part) in [
        ("", "\u{feff}{\"entries\":{}}".as_bytes(), 200, "done"),
        ("Content-Encoding: br\r\n", b"\x8b\x00\x80{}\x03", 400, "without `Content-Encoding`"),
        ("", b"\x1f\x8b\x08\x00", 400, "gzip"),
        ("", b"\xff\xfe{\0}\0", 400, "encode it as UTF-8"),
    ] {
        let (actual, text) = parse(&exchange(gateway.local_addr(), &request("set", headers, body)).await?)?;
        assert!(actual == status && text.contains(part), "{actual} {text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_reads_the_extensions_of_tower_layers() -> TestResult {
    let (_server, gateway) = pages().await?;
    let app =
        axum::Router::new().fallback_service(gateway.into_service().await?).layer(axum::Extension(Visitor("Ada")));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let addr = listener.local_addr()?;
    tokio::spawn(axum::serve(listener, app).into_future());
    assert_eq!(parse(&exchange(addr, &request("visitor", "", b"")).await?)?, (200, r#""Ada""#.to_owned()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_sees_the_client_that_a_balancer_names() -> TestResult {
    let (_server, gateway) = pages().await?;
    let gateway = gateway.with_proxy_protocol_from(["127.0.0.1"]).start().await?;
    let bytes = [&b"PROXY TCP4 192.0.2.7 10.0.0.1 9 443\r\n"[..], &request("visitor", "", b"")].concat();
    assert_eq!(parse(&exchange(gateway.local_addr(), &bytes).await?)?, (200, r#""192.0.2.7:9""#.to_owned()));
    Ok(())
}
