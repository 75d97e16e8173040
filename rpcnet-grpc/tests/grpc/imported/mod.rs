//! Types that `rpcnet import` has written. The `p*.proto` are from `testing/grpc/generated`.

mod api;

use std::{collections::HashMap, fmt::Debug};

use api::{
    google::protobuf::Any,
    shapes::{
        Filter, Job, Level, Queue, Step1,
        filter::Kind,
        result_server::{self, ResultServer},
    },
};
use prost::Message as _;
use rpcnet::{Server, ServerConfig};
use rpcnet_grpc::{GrpcGateway, Message, Status};
use tonic::Code;

use crate::{TestResult, client::*, shop::*};

impl result_server::Result for () {
    async fn echo(&self, request: Filter) -> Result<Filter, Status> {
        Ok(request)
    }

    async fn walk(&self, _: Step1) -> Result<Job, Status> {
        Ok(Job::default())
    }
}

const ECHO: &str = "shapes.Result/Echo";

async fn start(configure: fn(Builder) -> Builder) -> TestResult<(Server, GrpcGateway, Http2)> {
    let server = Server::builder(ServerConfig::without_port().build()?).service(ResultServer::new(())).start().await?;
    let builder = GrpcGateway::builder(server.channel(), api::proto()?)
        .with_service(ResultServer::forward)
        .with_service(api::p1::v1::ok_server::OkServer::forward)
        .with_service(api::p6::hash_map_server::HashMapServer::forward)
        .with_service(api::p13::self_::result_server::ResultServer::forward);
    let gateway = configure(builder).start(ANY_PORT).await?;
    let client = Http2::connect(gateway.local_addr()).await?;
    Ok((server, gateway, client))
}

fn nested(messages: usize, wrap: fn(Filter) -> Filter) -> Filter {
    (1..messages).fold(Filter::default(), |inner, _| wrap(inner))
}

fn negated(inner: Filter) -> Filter {
    Filter { kind: Some(Kind::Negated(inner.into())), ..Filter::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_of_each_kind_nest_100_levels_deep() -> TestResult {
    let (_server, _gateway, client) = start(|gateway| gateway).await?;
    let kinds: [fn(Filter) -> Filter; 3] = [
        negated,
        |inner| Filter { all: vec![inner], ..Filter::default() },
        |inner| Filter { named: HashMap::from([("a".into(), inner)]), ..Filter::default() },
    ];
    for wrap in kinds {
        let request = nested(100, wrap).encode_to_vec()?;
        let mut answer = client.send(ECHO, &[], envelope(0, request.clone())).await?;
        assert_eq!(answer.next().await?, Some(request.into()), "{:?}", answer.headers);
        let mut answer = client.send(ECHO, &[], envelope(0, nested(101, wrap).encode_to_vec()?)).await?;
        assert_eq!(answer.code().await?, Code::InvalidArgument);
    }
    let (_server, _gateway, client) = start(|gateway| gateway.with_max_depth(101)).await?;
    let request = envelope(0, nested(101, negated).encode_to_vec()?);
    assert_eq!(client.send(ECHO, &[], request).await?.code().await?, Code::Ok);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sparse_rows_only_need_to_fit_into_the_memory() -> TestResult {
    const ROWS: usize = 70_000;
    let request = || envelope(0, b"\x2a\0".repeat(ROWS));
    let (_server, _gateway, client) = start(|gateway| gateway.with_max_request_size(2 * ROWS)).await?;
    assert_eq!(client.send(ECHO, &[], request()).await?.code().await?, Code::Ok);
    let (_server, _gateway, client) = start(|gateway| gateway.with_max_memory_for_messages(4 << 20)).await?;
    assert_eq!(client.send(ECHO, &[], request()).await?.code().await?, Code::ResourceExhausted);
    Ok(())
}

#[test]
fn required_fields_and_aliases_have_their_defaults() {
    let job = Job::default();
    assert_eq!((job.attempts, job.level(), job.queue.as_str(), job.alarm()), (3, Level::Low, "a\"b", Level::High));
    assert_eq!(job.level, Level::Low as i32);
    // prost writes no value for an entry with the default.
    assert_eq!(Queue::decode(b"\x0a\x03\x0a\x01a").expect("a queue").jobs["a"], job);
}

#[test]
fn any_holds_imported_messages_and_wrappers() -> TestResult {
    let filter = nested(3, negated);
    let job = Job { payload: Some(Any::from_msg(&filter)?), ..Job::default() };
    let payload = Job::decode(job.encode_to_vec()?)?.payload.ok_or("no payload")?;
    assert_eq!(payload.type_url, "type.googleapis.com/shapes.Filter");
    assert_eq!(payload.value, b"\x0a\x02\x0a\0");
    assert_eq!(payload.to_msg::<Filter>()?, filter);
    assert!(payload.to_msg::<Job>().err().ok_or("another type")?.to_string().contains("another type"));

    let text = Any::from_msg(&"a".to_owned())?;
    assert_eq!(text.value, note("a").encode_to_vec());
    assert_eq!(text.to_msg::<String>()?, "a");
    Any::from_msg(&())?.to_msg::<()>()?;
    assert_eq!(Any::from_msg(&vec![1_u8])?.to_msg::<Vec<u8>>()?, [1]);
    Ok(())
}

#[test]
fn errors_of_messages_name_the_field() -> TestResult {
    let error = Filter::decode(b"\x1a\x02\x22\x7f").err().ok_or("it is cut")?.to_string();
    assert!(error.starts_with("cannot decode a `shapes.Filter`: field `all`"), "{error}");
    let error = nested(129, negated).encode_to_vec().err().ok_or("it is too deep")?.to_string();
    assert!(error.contains("more than 128 levels"), "{error}");
    assert_eq!(Filter::decode(nested(128, negated).encode_to_vec()?)?, nested(128, negated));
    Ok(())
}

#[test]
fn status_keeps_several_typed_details() -> TestResult {
    let status = Status::aborted("busy").with_detail(&Job::default())?.with_detail(&7_u32)?;
    assert!(Status::with_details(rpcnet_grpc::Code::Aborted, "", "{}".into()).with_detail(&7_u32).is_err());
    assert!(status.details().starts_with(b"\x08\x0a\x12\x04busy"));
    assert_eq!(
        (status.detail()?, status.detail()?, status.detail::<bool>()?),
        (Some(Job::default()), Some(7_u32), None)
    );
    Ok(())
}

/// Converts a message that Python's Protobuf library has written.
fn check_round_trip<M: Message + Debug + Default + PartialEq>(message: &[u8]) -> TestResult {
    let value = M::decode(message)?;
    assert_ne!(value, M::default());
    assert_eq!(M::decode(value.encode_to_vec()?)?, value);
    Ok(())
}

#[test]
fn messages_of_random_files_survive_a_round_trip() -> TestResult {
    check_round_trip::<api::p1::v1::Root>(include_bytes!("p1.binpb"))?;
    check_round_trip::<api::p6::Root>(include_bytes!("p6.binpb"))?;
    check_round_trip::<api::p13::self_::Root>(include_bytes!("p13.binpb"))
}
