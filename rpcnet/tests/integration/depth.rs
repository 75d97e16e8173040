//! Deeply nested values, and the causes that errors of decoding name.

use std::{collections::BTreeMap, fmt::Debug, hint::black_box, num::NonZeroU8, thread};

use futures::{Stream, StreamExt, stream};
use rpcnet::{CallError, Client, ClientConfig, ErrorKind, Executed, RpcError, Server, ServerConfigBuilder};
use serde::{Deserialize, Serialize};

use crate::common::{
    self, development,
    frozen::{CALLS_UNTIL_INLINE, FrozenRuntime},
};

/// Each way in which a type can contain itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Tree {
    Leaf,
    Not(Box<Tree>),
    Or { left: Box<Tree>, right: u8 },
    Pair(Box<Tree>, u8),
    All(Vec<Tree>),
    Named(BTreeMap<String, Tree>),
    Message(Box<Message>),
    Tagged(Box<Tagged>),
    Wide(Box<Wide>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Message {
    kind: Option<Tree>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "op")]
enum Tagged {
    Any { terms: Vec<Tagged> },
}

/// Needs more stack for each level than its share.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Wide {
    next: Option<Box<Wide>>,
    #[serde(skip)]
    data: [[u8; 32]; 20],
}

/// Needs little stack for each level.
#[derive(Debug, Serialize, Deserialize)]
enum Filter {
    Id,
    Or { left: Box<Filter> },
}

/// Defines a recursive struct with many fields, each of which needs stack in a debug build.
macro_rules! record {
    ($Name:ident, $Parent:ty) => {
        record!($Name, $Parent, a b c d e f g h i j k l m n o p q r s t u v w x y z aa bb cc dd ee ff gg hh ii jj kk);
    };
    ($Name:ident, $Parent:ty, $($field:ident)*) => {
        #[derive(Serialize, Deserialize)]
        struct $Name {
            $($field: Option<String>,)*
            parent: Option<Box<$Parent>>,
        }
    };
}

record!(Plain, Plain);
record!(InTagged, TaggedRecord);
record!(InUntagged, UntaggedRecord);
record!(InFlattened, FlattenedRecord);

#[derive(Serialize, Deserialize)]
#[serde(tag = "type")]
enum TaggedRecord {
    Reply(InTagged),
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum UntaggedRecord {
    Reply(InUntagged),
}

#[derive(Serialize, Deserialize)]
struct FlattenedRecord {
    #[serde(flatten)]
    fields: InFlattened,
}

#[rpcnet::service]
trait Records {
    async fn plain(&self, _record: Plain) {}
    async fn tagged(&self, _record: TaggedRecord) {}
    async fn untagged(&self, _record: UntaggedRecord) {}
    async fn flattened(&self, _record: FlattenedRecord) {}
}

impl Records for () {}

#[rpcnet::service]
trait Trees {
    async fn fail(&self, levels: usize) -> Result<(), Filter> {
        Err(filter(levels))
    }

    async fn fail_later(&self, levels: usize) -> impl Stream<Item = Result<(), Filter>> {
        stream::iter([Ok(()), Err(filter(levels))])
    }

    /// Follows the filter by recursion. Returns whether that has happened on an IO thread.
    async fn evaluate(&self, filter: Filter) -> bool {
        fn follow(filter: &Filter) {
            let frame = black_box([0_u8; 1024]);
            if let Filter::Or { left } = filter {
                follow(left);
            }
            black_box(&frame);
        }
        follow(&filter);
        thread::current().name().is_some_and(|name| name.starts_with("rpcnet-io"))
    }

    async fn filter(&self, filter: Filter) -> Filter {
        filter
    }

    async fn echo(&self, tree: Tree) -> Tree;
}

impl Trees for () {
    async fn echo(&self, tree: Tree) -> Tree {
        tree
    }
}

async fn connect(server: ServerConfigBuilder, client_depth: Option<u16>) -> (Server, Client) {
    let server =
        Server::builder(server.build().expect("valid")).service(TreesServer::new(())).service(RecordsServer::new(()));
    let server = server.start().await.expect("a port");
    let config = client_depth.into_iter().fold(ClientConfig::development(), |config, it| config.with_max_depth(it));
    let client = Client::connect(server.local_addr(), config.build().expect("valid")).await.expect("a server");
    (server, client)
}

fn filter(levels: usize) -> Filter {
    (0..levels).fold(Filter::Id, |left, _| Filter::Or { left: left.into() })
}

fn nested(levels: usize, wrap: fn(Tree) -> Tree) -> Tree {
    (0..levels).fold(Tree::Leaf, |inner, _| wrap(inner))
}

fn assert_names_the_limit(error: &RpcError, cause: &str) {
    let text = error.to_string();
    assert_eq!(error.kind(), ErrorKind::Serialization, "{text}");
    assert!(text.contains(cause) && text.contains("`with_max_depth`") && !text.contains("version"), "{text}");
    assert_eq!(text.matches("decode").count(), 1, "{text}");
}

#[tokio::test]
async fn values_of_each_kind_nest_100_levels_deep() {
    let (_server, client) = connect(development(), None).await;
    let kinds: [fn(Tree) -> Tree; 6] = [
        |tree| Tree::Not(tree.into()),
        |tree| Tree::Or { left: tree.into(), right: 0 },
        |tree| Tree::Pair(tree.into(), 0),
        |tree| Tree::All(vec![tree]),
        |tree| Tree::Named([("a".into(), tree)].into()),
        |tree| Tree::Message(Message { kind: Some(tree) }.into()),
    ];
    let tagged = (1..100).fold(Tagged::Any { terms: vec![] }, |term, _| Tagged::Any { terms: vec![term] });
    for tree in kinds.map(|wrap| nested(100, wrap)).into_iter().chain([Tree::Tagged(tagged.into())]) {
        assert_eq!(TreesClient::new(client.clone()).echo(tree.clone()).await.expect("served"), tree);
        #[cfg(feature = "json")]
        {
            let json = serde_json::to_string(&tree).expect("JSON");
            let client = rpcnet::JsonClient::new(client.clone());
            assert_eq!(client.unary("Trees.echo", format!(r#"{{"tree":{json}}}"#)).await.expect("served"), json);
        }
    }
}

#[test]
fn each_side_has_a_setting_that_counts_the_levels_of_the_type() {
    const STACK_BYTES: usize = 16 << 20;
    let run = async move {
        let (_server, client) = connect(development(), None).await;
        let client = TreesClient::new(client);
        // The arguments are a level, too.
        client.filter(filter(255)).await.expect("at the limit");
        let error = client.filter(filter(256)).await.expect_err("too deep");
        assert_names_the_limit(&error, "more than 256 levels");
        assert_eq!(error.executed(), Executed::No);

        let (_server, client) = connect(development().with_max_depth(1000), Some(600)).await;
        let client = TreesClient::new(client);
        client.filter(filter(600)).await.expect("at the client's limit");
        assert_names_the_limit(&client.filter(filter(601)).await.expect_err("too deep"), "more than 600 levels");
    };
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().thread_stack_size(STACK_BYTES).build().expect("a runtime");
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || runtime.block_on(run));
    thread.expect("a thread").join().expect("no panic");
}

#[tokio::test]
async fn large_types_do_not_overflow_the_stack_within_the_limit() {
    let (_server, client) = connect(development(), None).await;
    for (method, levels) in [("plain", 120), ("tagged", 250), ("untagged", 250), ("flattened", 250)] {
        let method = format!("Records.{method}");
        let level = b"\x82\xa4type\xa5Reply\xa6parent";
        let request = [b"\x81\xa7_record", &*level.repeat(levels), b"\xc0"].concat();
        client.call(&method, request).await.expect(&method);
        #[cfg(feature = "json")]
        {
            let json = format!("{}null{}", r#"{"type":"Reply","parent":"#.repeat(levels), "}".repeat(levels));
            let client = rpcnet::JsonClient::new(client.clone());
            client.unary(&method, format!(r#"{{"_record":{json}}}"#)).await.expect(&method);
        }
    }
}

#[tokio::test]
async fn setting_of_a_client_covers_typed_errors() {
    const LEVELS: usize = 300;
    let (_server, client) = connect(development(), None).await;
    let error = TreesClient::new(client).fail(LEVELS).await.expect_err("an error");
    assert_names_the_limit(error.rpc_error().expect("too deep"), "more than 256 levels");

    let (_worker, to_worker) = connect(development(), Some(600)).await;
    let director =
        Server::builder(development().build().expect("valid")).service(TreesServer::forward(to_worker.clone()));
    let director = director.start().await.expect("a port");
    let config = ClientConfig::development().with_max_depth(600).build().expect("valid");
    let to_director = Client::connect(director.local_addr(), config).await.expect("a server");
    for client in [to_worker, to_director].map(TreesClient::new) {
        client.fail(LEVELS).await.expect_err("an error").into_application().expect("of the handler");
        let items: Vec<_> = client.fail_later(LEVELS).await.expect("a stream").collect().await;
        assert!(matches!(items[..], [Ok(()), Err(CallError::Application(_))]));
    }
}

#[test]
fn io_threads_have_the_stack_for_the_maximum_depth() {
    const LEVELS: usize = 5_000;
    let application = FrozenRuntime::new();
    let callers =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let config = development().with_io_threads(1).with_max_depth(10_000).build().expect("valid");
    let server = application.block_on(Server::builder(config).service(TreesServer::new(())).start()).expect("a port");
    let test = callers.spawn(async move {
        let client = common::raw_client(&server).await;
        for _ in 0..CALLS_UNTIL_INLINE {
            TreesClient::new(client.clone()).evaluate(Filter::Id).await.expect("a response");
        }
        let request = [b"\x81\xa6filter", &*b"\x81\xa2Or\x81\xa4left".repeat(LEVELS), b"\xa2Id"].concat();
        const TRUE: [u8; 1] = [0xc3];
        assert_eq!(client.call("Trees.evaluate", request).await.expect("a response"), TRUE[..]);
    });
    application.block_on(test).expect("no panic");
}

#[tokio::test]
async fn endless_nesting_is_refused_on_the_default_stack() {
    let (_server, client) = connect(development(), None).await;
    let kinds: [(&[u8], &[u8]); 5] = [
        (b"", b"\x81\xa3Not"),
        (b"", b"\x81\xa2Or\x82\xa4left"),
        (b"", b"\x81\xa3All\x91"),
        (b"\x81\xa6Tagged", b"\x82\xa2op\xa3Any\xa5terms\x91"),
        (b"\x81\xa4Wide", b"\x81\xa4next"),
    ];
    for (head, level) in kinds {
        let request = [b"\x81\xa4tree", head, &level.repeat(100_000)].concat();
        let error = client.call("Trees.echo", request).await.expect_err("too deep");
        assert_names_the_limit(&error, "recursion limit exceeded");
    }
}

#[tokio::test]
async fn only_another_shape_advises_checking_versions() {
    use rpcnet::__internal::encoding::decode_message;
    fn advises<T: Debug>(result: Result<T, RpcError>) -> bool {
        result.expect_err("undecodable").to_string().contains("versions")
    }
    assert!(advises(decode_message::<String>(&[1])));
    assert!(advises(decode_message::<Message>(b"\x81\xa4kind\xa3New")));
    assert!(!advises(decode_message::<NonZeroU8>(&[0])));
    assert!(!advises(decode_message::<Vec<NonZeroU8>>(&[0x91, 0])));
    assert!(!advises(decode_message::<String>(&[0xa3, b'a'])));

    let (_server, client) = connect(development(), None).await;
    assert!(advises(client.call("Trees.echo", &b"\x80"[..]).await));
    assert!(!advises(client.call("Trees.echo", &b"\x81"[..]).await));
}
