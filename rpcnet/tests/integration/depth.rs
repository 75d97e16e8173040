//! Deeply nested values, and the causes that errors of decoding name.

use std::{collections::BTreeMap, fmt::Debug, num::NonZeroU8};

use rpcnet::{Client, ClientConfig, ErrorKind, Executed, RpcError, Server, ServerConfigBuilder};
use serde::{Deserialize, Serialize};

use crate::common::development;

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

#[rpcnet::service]
trait Trees {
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
    let server = Server::builder(server.build().expect("valid")).service(TreesServer::new(()));
    let server = server.start().await.expect("a port");
    let config = client_depth.into_iter().fold(ClientConfig::development(), |config, it| config.with_max_depth(it));
    let client = Client::connect(server.local_addr(), config.build().expect("valid")).await.expect("a server");
    (server, client)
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
    let filter = |levels| (0..levels).fold(Filter::Id, |left, _| Filter::Or { left: left.into() });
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
