//! A raw handler that refuses a call tells its caller the reason, and that it has run.

use bytes::Bytes;
use rpcnet::{
    ErrorKind, Executed, RpcError, Server, ServerBuilder,
    interceptors::{Call, Interceptor},
    prelude::*,
    stream,
};

use crate::common::{development, raw_client};

fn builder() -> ServerBuilder {
    Server::builder(development().build().expect("valid"))
}

/// Returns the errors that a caller gets if handlers return `error`: a unary one, and streaming ones before and after
/// their first item.
async fn errors_for(builder: ServerBuilder<impl Interceptor>, error: RpcError) -> [RpcError; 3] {
    let unary = error.clone();
    let early = error.clone();
    let late = error;
    let server = builder
        .register("unary", move |_| std::future::ready(Err::<Bytes, _>(unary.clone())))
        .register_streaming("early", move |_| std::future::ready(Err::<Streaming<Bytes>, _>(early.clone())))
        .register_streaming("late", move |_| {
            std::future::ready(Ok(stream::iter([Ok(Bytes::new()), Err(late.clone())])))
        });
    let server = server.start().await.expect("a free port");
    let client = raw_client(&server).await;
    let mut items = client.call_server_streaming("late", "").await.expect("a stream");
    items.next().await.expect("an item").expect("the first item");
    [
        client.call("unary", "").await.expect_err("a refusal"),
        client.call_server_streaming("early", "").await.expect_err("a refusal"),
        items.next().await.expect("an item").expect_err("a refusal"),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_of_raw_handlers_name_their_kind() {
    for refusal in [
        RpcError::unauthenticated("not you"),
        RpcError::permission_denied("not you"),
        RpcError::resource_exhausted("not you"),
        RpcError::overloaded("not you"),
    ] {
        let passes = |_: &mut Call| Ok(());
        let direct = errors_for(builder(), refusal.clone()).await;
        let intercepted = errors_for(builder().interceptor(passes), refusal.clone()).await;
        for error in direct.into_iter().chain(intercepted) {
            assert_eq!(error.late_refusal(), Some(refusal.kind()), "{error}");
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Internal, Executed::Yes), "{error}");
            assert!(error.to_string().contains("not you"), "{error}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_of_a_nested_call_is_a_failure_of_the_handler() {
    let denies = |_: &mut Call| Err(RpcError::permission_denied("not this server"));
    let behind = builder().interceptor(denies).register("get", |_| async { Ok("") });
    let behind = behind.start().await.expect("a free port");
    let nested = raw_client(&behind).await.call("get", "").await.expect_err("a refusal");
    assert_eq!(nested.kind(), ErrorKind::PermissionDenied);
    for error in errors_for(builder(), nested).await {
        assert_eq!((error.kind(), error.late_refusal()), (ErrorKind::Internal, None), "{error}");
    }
}
