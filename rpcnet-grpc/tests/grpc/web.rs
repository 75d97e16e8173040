//! Connect and gRPC-Web over HTTP/1.1, and the rules for web pages.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use rpcnet::ServerConfig;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::{TestResult, client::*, shop::*};

const JSON: (&str, &str) = ("content-type", "application/json");

async fn send(
    setup: &Setup,
    line: &str,
    headers: Headers<'_>,
    body: impl Into<Bytes>,
) -> TestResult<Response<Incoming>> {
    let stream = TcpStream::connect(setup.gateway.local_addr()).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let (verb, method) = line.split_once(' ').ok_or("no verb")?;
    let request = Request::builder().method(verb).uri(format!("/shop.Shop/{method}")).header("host", "localhost");
    let mut request = request.body(Full::new(body.into()))?;
    for (name, value) in headers {
        request.headers_mut().insert(*name, value.parse()?);
    }
    Ok(sender.send_request(request).await?)
}

async fn json(response: Response<Incoming>) -> TestResult<Value> {
    Ok(serde_json::from_slice(&response.collect().await?.to_bytes())?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connect_calls_use_json_and_get_only_without_side_effects() -> TestResult {
    let setup = start().await?;
    assert_eq!(json(send(&setup, "POST Echo", &[JSON], r#"{"text":"a"}"#).await?).await?, json!({"text": "a"}));
    let error = json(send(&setup, "POST Find", &[JSON], "{}").await?).await?;
    assert_eq!([&error["code"], &error["details"][0]["type"]], ["not_found", "shop.Missing"]);
    assert_eq!(send(&setup, "POST Echo", &[JSON], "{").await?.status(), 400);
    assert_eq!(send(&setup, "POST Join", &[JSON], "{}").await?.status(), 415);
    assert_eq!(send(&setup, "GET Echo?encoding=json&message=%7B%7D", &[], "").await?.status(), 200);
    assert_eq!(send(&setup, "GET Find?encoding=json&message=%7B%7D", &[], "").await?.status(), 405);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_end_with_their_trailers_in_the_body() -> TestResult {
    let setup = start().await?;
    for (content_type, end) in [
        ("application/grpc-web+proto", "grpc-status: 0\r\nlate: yes\r\n"),
        ("application/connect+proto", r#"{"metadata":{"late":["yes"]}}"#),
    ] {
        let mut answer =
            Answer::new(send(&setup, "POST Split", &[("content-type", content_type)], message("late")).await?);
        assert_eq!(answer.text().await?, "late");
        assert_eq!([answer.next().await?, answer.next().await?], [Some(end.into()), None]);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_allowed_origins_and_hosts_reach_the_handler() -> TestResult {
    let setup =
        start_with(ServerConfig::development(), |gateway| gateway.with_allowed_origin("https://App.example/")).await?;
    for foreign in [("origin", "https://other.example"), ("host", "other.example")] {
        assert_eq!(send(&setup, "POST Echo", &[JSON, foreign], "{}").await?.status(), 403);
    }
    let disguised = [("host", "other.example"), ("content-type", "application/grpc")];
    send(&setup, "GET Echo?encoding=json&message=%7B%7D", &disguised, "").await?;
    assert!(setup.shop.log.lock().is_empty());
    let origin = ("origin", "https://app.example");
    let preflight = send(&setup, "OPTIONS Echo", &[origin, ("access-control-request-headers", "x-a")], "").await?;
    assert_eq!(preflight.headers()["access-control-allow-headers"], "x-a");
    let response = send(&setup, "POST Echo", &[JSON, origin, ("x-a", "1")], "{}").await?;
    assert_eq!(response.headers()["access-control-allow-origin"], origin.1);
    assert!(response.headers()["access-control-expose-headers"].to_str()?.contains("x-a"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_name_with_a_scheme_prevents_the_start() -> TestResult {
    let started = start_with(ServerConfig::development(), |gateway| gateway.with_allowed_host("https://api.example"));
    let error = started.await.err().ok_or("the gateway has started")?;
    assert!(error.to_string().contains("write `api.example`"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_text_mode_has_base64_in_both_directions() -> TestResult {
    let setup = start().await?;
    let text = [("content-type", "application/grpc-web-text")];
    for (method, request, expected) in [
        ("POST Echo", STANDARD.encode(message("abc")), "abc"),
        ("POST Split", STANDARD.encode(message("a opaque")), "\ngrpc-status-details-bin: e30\r"),
        ("POST Echo", "no base64".to_owned(), "grpc-status: 3"),
    ] {
        let response = send(&setup, method, &text, request).await?;
        assert_eq!(response.headers()["content-type"], "application/grpc-web-text+proto");
        let body = response.collect().await?.to_bytes();
        let decoded = body.chunks(4).map(|group| STANDARD.decode(group)).collect::<Result<Vec<_>, _>>()?.concat();
        let decoded = String::from_utf8_lossy(&decoded);
        assert!(decoded.contains(expected) && decoded.matches("details-bin").count() <= 1, "{decoded:?}");
    }
    Ok(())
}
