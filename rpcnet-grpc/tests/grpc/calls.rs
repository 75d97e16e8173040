//! The kinds of call, with their errors, metadata and deadlines.

use futures::{FutureExt, TryStreamExt, stream};
use rpcnet::{InProcess, ServerConfig};
use rpcnet_grpc::{GrpcGateway, Proto};
use tonic::{
    Code, Request,
    client::Grpc,
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;

use crate::{TestResult, client::*, shop::*, until};

async fn tonic(setup: &Setup) -> TestResult<Grpc<Channel>> {
    let mut client = Grpc::new(Endpoint::new(format!("http://{}", setup.gateway.local_addr()))?.connect().await?);
    client.ready().await?;
    Ok(client)
}

fn codec() -> ProstCodec<Note, Note> {
    ProstCodec::default()
}

#[tokio::test(flavor = "multi_thread")]
async fn tonic_makes_all_kinds_of_call() -> TestResult {
    let setup = start().await?;
    let one = || Request::new(note("a b"));
    let two = || Request::new(stream::iter([note("a"), note("b")]));
    let echo = tonic(&setup).await?.unary(one(), "/shop.Shop/Echo".parse()?, codec()).await?;
    assert_eq!(echo.into_inner(), note("a b"));
    let joined = tonic(&setup).await?.client_streaming(two(), "/shop.Shop/Join".parse()?, codec()).await?;
    assert_eq!(joined.into_inner(), note("ab"));
    let split = tonic(&setup).await?.server_streaming(one(), "/shop.Shop/Split".parse()?, codec()).await?;
    let chat = tonic(&setup).await?.streaming(two(), "/shop.Shop/Chat".parse()?, codec()).await?;
    for items in [split, chat] {
        assert_eq!(items.into_inner().try_collect::<Vec<_>>().await?, [note("a"), note("b")]);
    }
    let monitor = setup.server.monitor();
    assert!(monitor.total_request_bytes() > 0 && monitor.total_response_bytes() > 0);
    until(|| monitor.load().streaming_calls + monitor.load().memory_for_messages == 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tonic_gets_codes_messages_and_bounded_details() -> TestResult {
    let setup = start().await?;
    let fail = async |path: &str, text: &str| -> TestResult<tonic::Status> {
        Ok(tonic(&setup).await?.unary(Request::new(note(text)), path.parse()?, codec()).await.expect_err(path))
    };
    let has_detail = |status: &tonic::Status| String::from_utf8_lossy(status.details()).contains("/shop.Missing");
    let chosen = fail("/shop.Shop/Echo", "fail").await?;
    assert_eq!((chosen.code(), chosen.message()), (Code::OutOfRange, "100% früh"));
    assert_eq!(chosen.metadata().get("rpcnet-executed").expect("a trailer"), "yes");
    let typed = fail("/shop.Shop/Find", "gone").await?;
    assert_eq!((typed.code(), typed.message(), has_detail(&typed)), (Code::NotFound, "gone", true));
    let large = fail("/shop.Shop/Find", &"€".repeat(10_000)).await?;
    assert_eq!((large.code(), has_detail(&large)), (Code::NotFound, false));
    assert!(large.message().len() <= 1024);
    let panic = fail("/shop.Shop/Echo", "panic").await?;
    assert_eq!((panic.code(), panic.message().contains("secret")), (Code::Internal, false));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_handler_sets_the_details_of_its_status() -> TestResult {
    let setup = start().await?;
    for path in ["/shop.Shop/Echo", "/shop.Shop/Split"] {
        let status = tonic(&setup).await?.unary(Request::new(note("details")), path.parse()?, codec()).await;
        assert!(status.expect_err(path).details().ends_with(DETAILS), "{path}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn headers_that_resemble_reserved_ones_reach_the_handler() -> TestResult {
    let setup = start().await?;
    let mut answer = setup.client.send("Echo", &[("content-language", "de")], message("language")).await?;
    assert_eq!(answer.text().await?, "de");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_methods_fail_before_their_requests_end() -> TestResult {
    let setup = start().await?;
    let (_upload, answer) = setup.client.open("Other", &[]);
    assert_eq!(answer.await?.code().await?, Code::Unimplemented);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_becomes_headers_and_trailers_with_any_status() -> TestResult {
    let setup = start().await?;
    let sent = [("x-a", "1"), ("x-a", "2"), ("x-key-bin", "/w=="), ("x-key-bin", "AA,AQ"), ("trailer-x-end", "z")];
    for (method, text) in [("Echo", "a"), ("Echo", "fail"), ("Split", "a late"), ("Split", "late fail")] {
        let mut answer = setup.client.send(method, &sent, message(text)).await?;
        assert_eq!(answer.code().await?, if text.contains("fail") { Code::OutOfRange } else { Code::Ok });
        assert_eq!(answer.headers["x-a"], "1,2");
        assert_eq!(answer.headers.get_all("x-key-bin").iter().collect::<Vec<_>>(), ["/w", "AA", "AQ"]);
        assert_eq!(answer.trailers["x-end"], "z");
        assert_eq!(answer.trailers.contains_key("late"), text.contains("late"));
    }
    assert_eq!(setup.client.send("Echo", &sent, message("bytes")).await?.text().await?, r#"Some(b"\xff")"#);
    let parent = [("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")];
    assert_eq!(setup.client.send("Echo", &parent, message("trace")).await?.text().await?, "true");
    for (header, code) in
        [(("a-bin", "!"), Code::InvalidArgument), (("a-bin", &["YQ"; 65].join(",")), Code::ResourceExhausted)]
    {
        assert_eq!(setup.client.send("Echo", &[header], message("")).await?.code().await?, code);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deadlines_and_cancellation_reach_the_handler() -> TestResult {
    let Setup { client, server, gateway: _gateway, .. } = start().await?;
    for (method, without_deadline) in [("Echo", "60"), ("Split", "0")] {
        assert_eq!(client.call(method, "minutes").await?.text().await?, without_deadline);
        assert_eq!(client.send(method, &[("grpc-timeout", "20M")], message("minutes")).await?.text().await?, "20");
        assert_eq!(client.send(method, &[("grpc-timeout", "99999999H")], message("a")).await?.code().await?, Code::Ok);
        let mut late = client.send(method, &[("grpc-timeout", "20m")], message("wait")).await?;
        assert_eq!(late.code().await?, Code::DeadlineExceeded);
        until(|| server.calls_in_flight() == 0).await?;
        let waiting = client.call(method, "wait");
        until(|| server.calls_in_flight() == 1).await?;
        drop(waiting);
        until(|| server.calls_in_flight() == 0).await?;
    }
    for method in ["Join", "Chat", "Room"] {
        let (_upload, answer) = client.open(method, &[("grpc-timeout", "200m")]);
        assert_eq!(answer.await?.code().await?, Code::DeadlineExceeded);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bidirectional_calls_send_headers_before_the_first_request() -> TestResult {
    let setup = start().await?;
    for (method, first) in [("Chat", message("a")), ("Room", envelope(0, &b"\x0a\x03\x0a\x01a"[..]))] {
        let (upload, answer) = setup.client.open(method, &[]);
        let mut answer = answer.await?;
        upload.send(first.clone());
        assert_eq!(answer.text().await?, "a");
        drop(upload);
        assert_eq!(answer.code().await?, Code::Ok);
        assert_eq!(setup.client.send(method, &[], first).await?.text().await?, "a");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reflection_lists_and_describes_services_only_on_request() -> TestResult {
    let off = start().await?;
    let on = start_with(ServerConfig::development(), |gateway| gateway.with_reflection(true)).await?;
    let questions =
        [("\x3a\0", "shop.Shop"), ("\x22\x09shop.Shop", "Flood"), ("\x22\x15grpc.health.v1.Health", "Watch")];
    for version in ["v1", "v1alpha"] {
        let path = format!("grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
        for (question, part) in questions {
            let answer = on.client.send(&path, &[], envelope(0, question)).await?.next().await?.ok_or("no answer")?;
            assert!(String::from_utf8_lossy(&answer).contains(part), "{answer:?}");
        }
        assert_eq!(off.client.call(&path, "").await?.code().await?, Code::Unimplemented);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_needs_matching_descriptions() -> TestResult {
    let channel = InProcess::new(ShopServer::new(MyShop::default()));
    let error = builder(channel.clone()).start(ANY_PORT).await.expect_err("no reflection");
    assert!(error.to_string().contains("with_service"), "{error}");
    let other = Proto::parse(&PROTO.replace("uint32 from", "uint32 offset"))?;
    let mismatch = GrpcGateway::builder(channel.clone(), other).with_service(ShopServer::forward).start(ANY_PORT).await;
    assert!(mismatch.expect_err("a mismatch").to_string().contains("offset"));
    assert!(builder(channel.clone()).with_schema_lock("schema.lock").start(ANY_PORT).await.is_err());
    let lock = rpcnet::__internal::encoding::schema_lock(&[
        rpcnet::reflection::describe::<ShopServer<MyShop>>().for_lock_file()
    ])?;
    let gateway = builder(channel).with_schema_lock(&lock).start(ANY_PORT).await?;
    assert_eq!(Http2::connect(gateway.local_addr()).await?.call("Echo", "a").await?.text().await?, "a");
    Ok(())
}

#[tokio::test(flavor = "current_thread")]
async fn a_fast_handler_starts_in_the_task_of_its_caller() -> TestResult {
    let (server, shop) = serve(ServerConfig::without_port().build()?).await?;
    let client = ShopClient::new(server.channel());
    // In virtual time, every poll is fast.
    tokio::time::pause();
    for _ in 0..20 {
        client.echo("a".into()).await?;
    }
    assert_eq!(client.echo("a".into()).now_or_never().ok_or("a task")??, note("a"));
    assert!(client.echo("panic".into()).now_or_never().ok_or("a task")?.is_err());
    assert!(client.echo("wait".into()).now_or_never().is_none());
    until(|| server.calls_in_flight() == 0).await?;
    let waiting = tokio::spawn(client.echo("wait".into()));
    until(|| server.calls_in_flight() == 1).await?;
    shop.release();
    assert_eq!(waiting.await??, note("wait"));
    Ok(())
}
