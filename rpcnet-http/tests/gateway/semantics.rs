//! Requests that HTTP and W3C Trace Context allow, and the responses that they require.

use bytes::Bytes;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_send_everything_before_they_read_get_the_refusal() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let data = "a".repeat(16 << 20);
    let sized = format!("Content-Length: {}\r\n\r\n{data}", data.len());
    for (method, rest, status) in [
        ("find", sized.clone(), 413),
        ("find", format!("Connection: close\r\n{sized}"), 413),
        ("find", format!("Expect: 100-continue\r\n{sized}"), 413),
        ("find", format!("Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{data}\r\n0\r\n\r\n", data.len()), 413),
        ("find", format!("Origin: null\r\n{sized}"), 403),
        ("upload", sized.clone(), 501),
        ("other", sized.clone(), 404),
        ("find", format!("X: {data}\r\n\r\n"), 431),
    ] {
        let (mut connection, mut response) = (TcpStream::connect(gateway.local_addr()).await?, String::new());
        let request = format!("POST /shop.Orders.{method} HTTP/1.1\r\nHost: localhost\r\n{rest}");
        connection.write_all(request.as_bytes()).await.map_err(|error| format!("{rest:.40}: {error}"))?;
        connection.read_to_string(&mut response).await?;
        assert_eq!(parse(response.trim_start_matches("HTTP/1.1 100 Continue\r\n\r\n"))?.0, status, "{rest:.40}");
        assert!(response.contains("connection: close"), "{response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_connection_is_reused_after_a_small_refused_request() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let mut connection = TcpStream::connect(gateway.local_addr()).await?;
    connection.write_all(b"POST /shop.Orders.upload HTTP/1.1\r\nContent-Length: 2\r\n\r\n").await?;
    read_until(&mut connection, "501").await?;
    connection.write_all(b"{}GET /livez HTTP/1.1\r\n\r\n").await?;
    read_until(&mut connection, "200 OK").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scheme_of_a_token_has_any_case_and_401_names_it() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    for (value, status) in [("bearer secret", 200), ("BEARER  secret", 200), ("Bearer SECRET", 401), ("Basic a", 401)] {
        let header = format!("Authorization: {value}\r\n");
        let response = send(gateway.local_addr(), "POST /shop.Orders.trace", &header).await?;
        assert_eq!(parse(&response)?.0, status, "{value}");
        assert_eq!(response.contains("www-authenticate: Bearer "), status == 401, "{response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn head_is_answered_like_get_and_wrong_verbs_get_405() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway).await?;
    let addr = gateway.local_addr();
    let (_, document) = parse(&send(addr, "GET /openapi.json", "").await?)?;
    let head = send(addr, "HEAD /openapi.json", "").await?;
    assert_eq!(parse(&head)?, (200, String::new()));
    assert!(head.contains(&format!("content-length: {}\r\n", document.len())), "{head}");
    for (line, allowed) in [
        ("GET /shop.Orders.find", "POST, OPTIONS"),
        ("HEAD /shop.Orders.find", "POST, OPTIONS"),
        ("PUT /shop.Orders.watch/all", "POST, OPTIONS"),
        ("POST /openapi.json", "GET, HEAD, OPTIONS"),
        ("DELETE /livez", "GET, HEAD, OPTIONS"),
    ] {
        let response = send(addr, line, "").await?;
        assert!(parse(&response)?.0 == 405 && response.contains(&format!("allow: {allowed}\r\n")), "{response}");
    }
    for line in ["GET /shop.Orders.other", "POST /shop.Orders.find/all"] {
        assert_eq!(parse(&send(addr, line, "").await?)?.0, 404, "{line}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allowed_pages_may_send_cookies_and_any_header() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway.with_allowed_origin("HTTPS://App.example:443")).await?;
    let headers = "Origin: https://app.example\r\nAccess-Control-Request-Headers: baggage,sentry-trace\r\n";
    let preflight = send(gateway.local_addr(), "OPTIONS /shop.Orders.trace", headers).await?;
    assert!(preflight.contains("baggage,sentry-trace"), "{preflight}");
    for response in [preflight, send(gateway.local_addr(), "POST /shop.Orders.trace", headers).await?] {
        assert!(response.contains("access-control-allow-credentials: true\r\n"), "{response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn telemetry_and_other_valid_headers_do_not_fail_a_call() -> TestResult {
    let (_server, gateway) = start(|gateway| gateway.with_forwarded_header("baggage")).await?;
    let members = |name, count| (0..count).map(|key| format!("{name}: k{key}={}\r\n", "v".repeat(256))).collect();
    for headers in [
        members("tracestate", 32),
        members("tracestate", 32) + members("baggage", 120).as_str(),
        "traceparent: a\r\ntraceparent: b\r\n".to_owned(),
        format!("traceparent: {}\r\n", "\u{e9}".repeat(5000)),
        "Authorization: Bearer secret\r\nContent-Type: Application/JSON; charset=\"UTF-8\"\r\n".to_owned(),
    ] as [String; 5]
    {
        assert_eq!(post(gateway.local_addr(), "trace", "{}", &headers).await?.0, 200, "{headers:.80}");
    }
    assert_eq!(post(gateway.local_addr(), "tr%61ce?query", "", "").await?.0, 200);
    Ok(())
}

#[derive(Serialize, Deserialize, schemars::JsonSchema)]
struct Blob {
    data: Bytes,
}

#[derive(Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "type")]
enum Upload {
    Direct {
        data: Bytes,
    },
    Text {
        data: String,
    },
    Wrapped(Blob),
    Merged {
        #[serde(flatten)]
        blob: Blob,
        #[serde(flatten)]
        rest: BTreeMap<String, Bytes>,
    },
}

#[rpcnet::service(name = "shop.Orders")]
trait Files {
    async fn store(&self, data: Option<Bytes>, upload: Option<Upload>) -> Result<(), ()>;
}

struct MyFiles;

impl Files for MyFiles {
    async fn store(&self, _: Option<Bytes>, _: Option<Upload>) -> Result<(), ()> {
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn base64_stands_for_bytes() -> TestResult {
    let (_server, gateway) = serve(FilesServer::new(MyFiles)).await?;
    for arguments in [
        r#"{"data":?}"#,
        r#"{"upload":{"type":"Direct","data":?}}"#,
        r#"{"upload":{"type":"Wrapped","data":?}}"#,
        r#"{"upload":{"type":"Merged","data":?}}"#,
        r#"{"upload":{"type":"Merged","data":[],"other":?}}"#,
    ] {
        let store = async |data: &str| post(gateway.local_addr(), "store", &arguments.replace('?', data), "").await;
        let of_numbers = store("[251, 255]").await?;
        assert_eq!(of_numbers.0, 200);
        for text in [r#""+/8=""#, r#""-_8""#, r#""+\/\r\n8=""#] {
            let (status, response) = store(text).await?;
            assert_eq!((status, response.lines().last()), (200, of_numbers.1.lines().last()), "{arguments}: {text}");
        }
        let (status, text) = store(r#""no base64""#).await?;
        assert!(status == 400 && text.contains("list of numbers"), "{arguments}: {text}");
    }
    assert_eq!(post(gateway.local_addr(), "store", r#"{"upload":{"type":"Text","data":"a"}}"#, "").await?.0, 200);
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Revision {
    data: Option<Bytes>,
    parent: Option<Box<Revision>>,
}

#[rpcnet::service(name = "shop.Orders")]
trait History {
    async fn store(&self, _revision: Revision) {}
}

impl History for () {}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn base64_stands_for_bytes_up_to_the_maximum_depth() -> TestResult {
    let (_server, gateway) = serve(HistoryServer::new(())).await?;
    for (levels, expected) in [(200, 200), (10_000, 400)] {
        let revision = format!(r#"{}{{"data":"+/8="}}{}"#, r#"{"parent":"#.repeat(levels), "}".repeat(levels));
        let (status, text) = post(gateway.local_addr(), "store", &format!(r#"{{"_revision":{revision}}}"#), "").await?;
        assert_eq!(status, expected, "{text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_origin_or_host_name_prevents_the_start() -> TestResult {
    let error = start(|gateway| gateway.with_allowed_origin("*")).await.err().ok_or("the gateway has started")?;
    assert!(error.to_string().contains("with_allowed_origin: `*` is not an origin"), "{error}");
    let started = start(|gateway| gateway.with_allowed_host("a.example:8443")).await;
    let error = started.err().ok_or("the gateway has started")?;
    assert!(error.to_string().contains("write `a.example`"), "{error}");
    Ok(())
}
