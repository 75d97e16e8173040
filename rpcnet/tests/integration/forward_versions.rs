//! A director whose version of the service is older than that of both ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::TryStreamExt;
use rpcnet::{
    JsonClient, Service,
    interceptors::{Call, Interceptor, Next, Success},
    prelude::*,
    stream,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::common::{development, raw_client};
use new::{Cursor, File, FilesClient, Kind, Refusal};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

mod old {
    use super::*;

    #[derive(Serialize, Deserialize)]
    pub(super) struct File {
        next_page: Cursor,
        kind: Kind,
        sizes: BTreeMap<u8, Bytes>,
        name: Name,
    }

    #[derive(Clone, Serialize, Deserialize)]
    pub(super) struct Cursor {
        index: u32,
    }

    #[derive(Serialize, Deserialize)]
    enum Kind {
        Text,
    }

    /// Has a validation that the worker lacks, like a worker in another language.
    #[derive(Serialize, Deserialize)]
    #[serde(try_from = "String")]
    pub(super) struct Name(String);

    impl TryFrom<String> for Name {
        type Error = &'static str;

        fn try_from(name: String) -> Result<Self, Self::Error> {
            if name.contains('/') { Err("a name has no slash") } else { Ok(Self(name)) }
        }
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) enum Refusal {
        Busy,
    }

    #[rpcnet::service]
    pub(super) trait Files {
        async fn purge(&self, files: Vec<File>) -> Result<Vec<File>, Refusal>;
        async fn list(&self, files: Vec<File>) -> impl Stream<Item = Result<File, Refusal>>;
        async fn collect(&self, files: Streaming<File>) -> Result<Vec<File>, Refusal>;
        async fn echo(&self, files: Streaming<File>) -> impl Stream<Item = Result<File, Refusal>>;
        #[rpc(resume = from)]
        async fn count(&self, from: u32) -> impl Stream<Item = File>;
        #[rpc(resume = after, cursor = next_page)]
        async fn follow(&self, after: Option<Cursor>) -> impl Stream<Item = File>;
    }
}

mod new {
    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub(super) struct File {
        pub(super) next_page: Cursor,
        pub(super) kind: Kind,
        pub(super) sizes: BTreeMap<u8, Bytes>,
        pub(super) name: String,
        /// Gives the files different lists of field names.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub(super) owner: Option<String>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub(super) struct Cursor {
        pub(super) index: u32,
        pub(super) shard: Option<u8>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub(super) enum Kind {
        Text,
        Link { target: String },
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    pub(super) enum Refusal {
        Busy,
        DryRun { files: usize },
    }

    #[rpcnet::service]
    pub(super) trait Files {
        async fn purge(&self, files: Vec<File>, dry_run: Option<bool>) -> Result<Vec<File>, Refusal>;
        async fn list(&self, files: Vec<File>, dry_run: Option<bool>) -> impl Stream<Item = Result<File, Refusal>>;
        async fn collect(&self, files: Streaming<File>) -> Result<Vec<File>, Refusal>;
        async fn echo(&self, files: Streaming<File>) -> impl Stream<Item = Result<File, Refusal>>;
        #[rpc(resume = from)]
        async fn count(&self, from: u32, step: Option<u32>) -> impl Stream<Item = File>;
        #[rpc(resume = after, cursor = next_page)]
        async fn follow(&self, after: Option<Cursor>, step: Option<u32>) -> impl Stream<Item = File>;
    }
}

/// Every third file has a variant that the director lacks.
fn file(index: u32) -> File {
    let is_link = index % 3 == 2;
    File {
        next_page: Cursor { index, shard: Some(7) },
        kind: if is_link { Kind::Link { target: "b".into() } } else { Kind::Text },
        sizes: (!is_link).then_some((1, Bytes::from_static(&[200]))).into_iter().collect(),
        name: "a".repeat(index as usize * 200),
        owner: (index % 2 == 1).then(|| "ada".into()),
    }
}

struct Worker;

impl new::Files for Worker {
    async fn purge(&self, files: Vec<File>, dry_run: Option<bool>) -> Result<Vec<File>, Refusal> {
        if dry_run == Some(true) { Err(Refusal::DryRun { files: files.len() }) } else { Ok(files) }
    }

    async fn list(&self, files: Vec<File>, dry_run: Option<bool>) -> impl Stream<Item = Result<File, Refusal>> {
        let refusal = dry_run.map(|_| Err(Refusal::DryRun { files: files.len() }));
        stream::iter(files.into_iter().map(Ok).chain(refusal))
    }

    async fn collect(&self, files: Streaming<File>) -> Result<Vec<File>, Refusal> {
        files.try_collect().await.map_err(|_| Refusal::Busy)
    }

    async fn echo(&self, files: Streaming<File>) -> impl Stream<Item = Result<File, Refusal>> {
        files.map_err(|_| Refusal::Busy)
    }

    async fn count(&self, from: u32, step: Option<u32>) -> impl Stream<Item = File> {
        stream::iter([file(from * step.expect("the caller's step"))])
    }

    async fn follow(&self, after: Option<Cursor>, step: Option<u32>) -> impl Stream<Item = File> {
        assert!(after.as_ref().is_none_or(|after| after.shard == Some(7)));
        stream::iter([file(after.map_or(0, |after| after.index + step.expect("the caller's step")))])
    }
}

/// Starts a worker and its director. A raw method with a dot in its name keeps a server from accepting rows.
async fn start(accepts_rows: bool) -> Outcome<([Server; 2], Client)> {
    let raw_method = if accepts_rows { "raw" } else { "Raw.method" };
    let worker = Server::builder(development().build()?).register(raw_method, async |message: Bytes| Ok(message));
    let worker = worker.service(new::FilesServer::new(Worker)).start().await?;
    let director = old::FilesServer::forward(raw_client(&worker).await);
    let director = Server::builder(development().build()?).service(director).start().await?;
    let client = raw_client(&director).await;
    Ok(([worker, director], client))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_fields_and_variants_arrive_with_and_without_rows() -> Outcome {
    // With 40 files, a message needs a stream of its own.
    for (accepts_rows, count) in [(true, 4), (false, 4), (true, 40), (false, 40)] {
        let (_servers, client) = start(accepts_rows).await?;
        let (client, files) = (FilesClient::new(client), (0..count).map(file).collect::<Vec<_>>());
        assert_eq!(client.purge(files.clone(), None).await?, files);
        assert_eq!(client.list(files.clone(), None).await?.try_collect::<Vec<_>>().await?, files);
        assert_eq!(client.collect(stream::iter(files.clone())).await?, files);
        assert_eq!(client.echo(stream::iter(files.clone())).await?.try_collect::<Vec<_>>().await?, files);

        let refusal = Some(Refusal::DryRun { files: files.len() });
        let error = client.purge(files.clone(), Some(true)).await.expect_err("a dry run");
        assert_eq!(error.into_application(), refusal);
        let error = client.list(files, Some(true)).await?.try_collect::<Vec<_>>().await.expect_err("a dry run");
        assert_eq!(error.into_application(), refusal);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_fields_and_variants_arrive_from_json() -> Outcome {
    let (_servers, client) = start(false).await?;
    let client = JsonClient::new(client);
    let parse = |text: String| serde_json::from_str::<Value>(&text).expect("JSON");
    for files in [vec![json!(file(0)), json!(file(1))], vec![json!(file(2))]] {
        let arguments = json!({ "files": files }).to_string();
        let items = || stream::iter(files.iter().map(Value::to_string).collect::<Vec<_>>());
        assert_eq!(parse(client.unary("Files.purge", &arguments).await?), json!(files));
        assert_eq!(parse(client.client_streaming("Files.collect", "{}", items()).await?), json!(files));
        let listed = client.server_streaming("Files.list", &arguments).await?;
        for items in [listed, client.bidirectional("Files.echo", "{}", items()).await?] {
            assert_eq!(items.map_ok(parse).try_collect::<Vec<_>>().await?, files);
        }
    }
    let error = client.unary("Files.purge", r#"{"files":[],"dry_run":true}"#).await.expect_err("a dry run");
    assert_eq!(error.into_application().as_deref(), Some(r#"{"DryRun":{"files":0}}"#));
    let error = client.unary("Files.purge", r#"{"files":[],"dryrun":true}"#).await.expect_err("a typo");
    assert!(error.to_string().contains("unknown argument `dryrun`"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn director_applies_the_validation_of_its_types() -> Outcome {
    let (_servers, client) = start(true).await?;
    let (client, invalid) = (FilesClient::new(client), File { name: "../a".into(), ..file(0) });
    let error = client.purge(vec![invalid.clone()], None).await.expect_err("an invalid name");
    assert!(error.rpc_error().and_then(RpcError::invalid_argument).is_some(), "{error}");
    let error = client.collect(stream::iter([invalid])).await.expect_err("an invalid name");
    assert_eq!(error.rpc_error().and_then(RpcError::late_refusal), Some(ErrorKind::Serialization), "{error}");
    Ok(())
}

/// Types that hide and validate more than the worker's types.
mod strict {
    use super::*;

    fn mask<S: serde::Serializer>(_: &str, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("***")
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) struct Account {
        id: u8,
        #[serde(default, skip_serializing)]
        _hash: String,
    }

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) struct Key(#[serde(serialize_with = "mask")] String);

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    pub(super) enum Names {
        One(old::Name),
        Many(Vec<old::Name>),
    }

    #[rpcnet::service(accept_loss("Account._hash"))]
    pub(super) trait Accounts {
        async fn get(&self, id: u16) -> Vec<Account>;
        async fn list(&self, id: u16) -> impl Stream<Item = Vec<Account>>;
        async fn key(&self, is_ok: bool) -> Result<Key, Key>;
        async fn open(&self, names: Names);
    }
}

mod lax {
    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub(super) struct Account {
        pub(super) id: u16,
        #[serde(rename = "_hash")]
        pub(super) hash: Option<String>,
    }

    #[rpcnet::service]
    pub(super) trait Accounts {
        async fn get(&self, id: u16) -> Vec<Account>;
        async fn list(&self, id: u16) -> impl Stream<Item = Vec<Account>>;
        async fn key(&self, is_ok: bool) -> Result<String, String>;
        async fn open(&self, names: String);
    }

    impl Accounts for Worker {
        async fn get(&self, id: u16) -> Vec<Account> {
            vec![Account { id, hash: Some("secret".into()) }; 20]
        }

        async fn list(&self, id: u16) -> impl Stream<Item = Vec<Account>> {
            stream::iter(vec![self.get(id).await; 3])
        }

        async fn key(&self, is_ok: bool) -> Result<String, String> {
            if is_ok { Ok("secret".into()) } else { Err("secret".into()) }
        }

        async fn open(&self, _: String) {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn director_hides_what_its_types_hide() -> Outcome {
    let worker = Server::builder(development().build()?).service(lax::AccountsServer::new(Worker)).start().await?;
    let director = || async { strict::AccountsServer::forward(raw_client(&worker).await) };
    let server = Server::builder(development().build()?).service(director().await).start().await?;
    let json = JsonClient::new(raw_client(&server).await);
    let expected = json!(vec![json!({ "id": 1 }); 20]).to_string();
    assert_eq!(json.unary("Accounts.get", r#"{"id":1}"#).await?, expected);
    let items = json.server_streaming("Accounts.list", r#"{"id":1}"#).await?;
    assert_eq!(items.try_collect::<Vec<_>>().await?, vec![expected; 3]);
    assert_eq!(json.unary("Accounts.key", r#"{"is_ok":true}"#).await?, r#""***""#);
    let error = json.unary("Accounts.key", r#"{"is_ok":false}"#).await.expect_err("a refusal");
    assert_eq!(error.into_application().as_deref(), Some(r#""***""#));
    let error = json.unary("Accounts.get", r#"{"id":1,"newer":1}"#).await.expect_err("an unknown argument");
    assert!(error.to_string().contains("unknown argument `newer`"), "{error}");

    let client = lax::AccountsClient::new(InProcess::new(director().await));
    let expected = vec![lax::Account { id: 1, hash: None }; 20];
    assert_eq!(client.get(1).await?, expected);
    assert_eq!(client.list(1).await?.try_collect::<Vec<_>>().await?, vec![expected; 3]);
    assert_eq!(client.key(false).await.expect_err("a refusal").into_application().as_deref(), Some("***"));
    assert_eq!(client.get(300).await.expect_err("no `u8`").kind(), ErrorKind::Internal);
    assert_eq!(client.list(300).await?.try_next().await.expect_err("no `u8`").kind(), ErrorKind::Internal);

    // A remote typed caller gets rows.
    let client = strict::AccountsClient::new(raw_client(&server).await);
    let unary = format!("{:?}", client.get(1).await?);
    let items = client.list(1).await?.map_ok(|item| format!("{item:?}")).try_collect::<Vec<_>>().await?;
    assert!(unary.contains("id: 1") && !unary.contains("secret"), "{unary}");
    assert_eq!(items, vec![unary; 3]);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn director_applies_the_validation_within_an_untagged_enum() -> Outcome {
    let director = InProcess::new(strict::AccountsServer::forward(InProcess::new(lax::AccountsServer::new(Worker))));
    let client = lax::AccountsClient::new(director.clone());
    client.open("a".into()).await?;
    assert_eq!(client.open("../a".into()).await.expect_err("an invalid name").kind(), ErrorKind::Serialization);
    assert!(JsonClient::new(director).unary("Accounts.open", r#"{"names":"../a"}"#).await.is_err());
    Ok(())
}

/// Ends each stream like a worker that is too busy to continue it.
struct Interrupt;

impl Interceptor for Interrupt {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        next.run(call).await?;
        Err(RpcError::application("").with_class(rpcnet::ErrorClass::Unavailable))
    }
}

#[tokio::test(start_paused = true)]
async fn resumed_streams_keep_their_arguments_cursors_and_field_names() -> Outcome {
    let worker = InProcess::new(new::FilesServer::new(Worker).with_interceptor(Interrupt));
    let client = FilesClient::new(InProcess::new(old::FilesServer::forward(worker)));
    for mut files in [client.count(0, Some(1)).await?, client.follow(None, Some(1)).await?] {
        for index in 0..10 {
            assert_eq!(files.try_next().await?, Some(file(index)));
        }
        assert_eq!(files.resumptions(), 0, "the director resumes the stream");
    }
    Ok(())
}

#[derive(Clone, Serialize, Deserialize)]
struct Reading {
    a_name_that_is_much_longer_than_its_value: u8,
}

#[rpcnet::service]
trait Sensor {
    #[rpc(resume = from)]
    async fn batches(&self, from: u32) -> impl Stream<Item = Vec<Reading>>;
}

/// The number of readings that fit into a message only as rows.
const READINGS: usize = 110_000;

impl Sensor for Worker {
    async fn batches(&self, _: u32) -> impl Stream<Item = Vec<Reading>> {
        stream::iter([vec![Reading { a_name_that_is_much_longer_than_its_value: 1 }; READINGS]])
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn item_that_fits_only_as_rows_arrives_after_a_resumption() -> Outcome {
    let worker = SensorServer::new(Worker).with_interceptor(Interrupt);
    let worker = Server::builder(development().build()?).service(worker).start().await?;
    let director = SensorServer::forward(raw_client(&worker).await);
    let director = Server::builder(development().build()?).service(director).start().await?;
    let mut batches = SensorClient::new(raw_client(&director).await).batches(0).await?;
    for _ in 0..2 {
        assert_eq!(batches.try_next().await?.map(|batch| batch.len()), Some(READINGS));
    }
    Ok(())
}
