//! Methods that return no `Result`, and methods with default bodies.

use futures::TryStreamExt;
use rpcnet::{Channel, ErrorClass, HandlerError, PlainResponseStream, prelude::*, stream};
use serde::{Deserialize, Serialize};

use crate::common::{development, raw_client};

/// A struct whose name suggests an alias of `Result`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct SearchResult<T>(T);

type Checked = Result<u8, String>;
type Outcome<T> = Result<T, String>;

#[rpcnet::service(blocking)]
trait Lamp {
    async fn toggle(&self);
    async fn brightness(&self) -> u8;
    async fn search(&self) -> SearchResult<u8>;
    async fn check(&self, level: u8) -> Checked;
    async fn attempts(&self) -> Vec<Checked>;
    async fn sum(&self, levels: Streaming<u8>) -> u8;
    #[rpc(resume = from)]
    async fn count(&self, from: u32) -> impl Stream<Item = u32>;
    async fn results(&self) -> impl Stream<Item = SearchResult<u8>>;
    async fn checks(&self) -> impl Stream<Item = Checked>;
    async fn levels(&self, max: u8) -> Result<impl Stream<Item = u8>, String>;
    async fn searches(&self, max: u8) -> Outcome<impl Stream<Item = SearchResult<u8>>>;
    async fn echo(&self, levels: Streaming<u8>) -> impl Stream<Item = u8>;

    async fn doubled(&self, mut level: u8, unused: String) -> Result<Box<[u8]>, HandlerError> {
        if level == 0 {
            return Ok(Box::new([]));
        }
        level = level.checked_mul(2).ok_or(HandlerError::invalid("too bright"))?;
        Ok(Box::new([level, self.brightness().await]))
    }

    async fn nothing(&self) -> impl Stream<Item = u8> {
        stream::empty()
    }

    async fn into(&self, unit: String) -> String {
        unit
    }
}

struct Bulb;

impl Lamp for Bulb {
    async fn toggle(&self) {}

    async fn brightness(&self) -> u8 {
        7
    }

    async fn search(&self) -> SearchResult<u8> {
        SearchResult(1)
    }

    async fn check(&self, level: u8) -> Checked {
        if level > 0 { Ok(level) } else { Err("dark".into()) }
    }

    async fn attempts(&self) -> Vec<Checked> {
        vec![self.check(1).await, self.check(0).await]
    }

    async fn sum(&self, levels: Streaming<u8>) -> u8 {
        levels.fold(0, async |sum, level| sum + level.expect("a level")).await
    }

    async fn count(&self, from: u32) -> impl Stream<Item = u32> {
        stream::iter(from..3)
    }

    async fn results(&self) -> impl Stream<Item = SearchResult<u8>> {
        stream::once(self.search())
    }

    async fn checks(&self) -> impl Stream<Item = Checked> {
        stream::iter(self.attempts().await)
    }

    async fn levels(&self, max: u8) -> Result<impl Stream<Item = u8>, String> {
        Ok(stream::iter(0..self.check(max).await?))
    }

    async fn searches(&self, max: u8) -> Outcome<impl Stream<Item = SearchResult<u8>>> {
        Ok(self.levels(max).await?.map(SearchResult))
    }

    async fn echo(&self, levels: Streaming<u8>) -> impl Stream<Item = u8> {
        levels.map(|level| level.expect("a level"))
    }
}

fn lamp() -> LampClient<InProcess> {
    LampClient::new(InProcess::new(LampServer::new(Bulb)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_value_has_only_the_error_of_the_transport() -> Result<(), RpcError> {
    let lamp = lamp();
    lamp.toggle().await?;
    assert_eq!(lamp.brightness().await?, 7);
    assert_eq!(lamp.search().await?, SearchResult(1));
    assert_eq!(lamp.attempts().await?, [Ok(1), Err("dark".into())]);
    assert_eq!(lamp.sum(stream::iter([1, 2])).await?, 3);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_of_plain_items_has_only_the_error_of_the_transport() -> Result<(), RpcError> {
    let lamp = lamp();
    let counted: PlainResponseStream<u32> = lamp.count(1).await?;
    assert_eq!(counted.try_collect::<Vec<_>>().await?, [1, 2]);
    assert_eq!(lamp.results().await?.try_collect::<Vec<_>>().await?, [SearchResult(1)]);
    assert_eq!(lamp.echo(stream::iter([4, 5])).await?.try_collect::<Vec<_>>().await?, [4, 5]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_result_and_alias_carries_the_error_of_the_handler() -> Result<(), CallError<String>> {
    let lamp = lamp();
    let is_dark = |error: Option<CallError<String>>| error.and_then(CallError::into_application) == Some("dark".into());
    assert_eq!(lamp.check(1).await?, 1);
    assert!(is_dark(lamp.check(0).await.err()));
    let mut checks = lamp.checks().await?;
    assert_eq!(checks.try_next().await?, Some(1));
    assert!(is_dark(checks.try_next().await.err()));
    assert_eq!(lamp.levels(2).await?.try_collect::<Vec<_>>().await?, [0, 1]);
    assert!(is_dark(lamp.levels(0).await.err()));
    assert_eq!(lamp.searches(1).await?.try_collect::<Vec<_>>().await?, [SearchResult(0)]);
    assert!(is_dark(lamp.searches(0).await.err()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn default_bodies_serve_the_methods_that_a_handler_omits() -> Result<(), CallError<HandlerError>> {
    let lamp = lamp();
    assert_eq!(*lamp.doubled(2, String::new()).await?, [4, 7]);
    let refused = lamp.doubled(200, String::new()).await.expect_err("an overflow");
    assert_eq!(refused.into_application(), Some(HandlerError::invalid("too bright")));
    assert_eq!(lamp.nothing().await?.try_next().await?, None);
    assert_eq!(lamp.into("lux".into()).await?, "lux");
    Ok(())
}

#[test]
fn blocking_clients_return_plain_values() -> Result<(), RpcError> {
    let lamp = LampBlockingClient::new(async { Ok(InProcess::new(LampServer::new(Bulb))) })?;
    assert_eq!(lamp.search()?, SearchResult(1));
    assert_eq!(lamp.count(0)?.collect::<Result<Vec<_>, RpcError>>()?, [0, 1, 2]);
    assert_eq!(lamp.results()?.collect::<Result<Vec<_>, RpcError>>()?, [SearchResult(1)]);
    Ok(())
}

#[rpcnet::service(name = "Stock")]
trait Old {
    async fn count(&self, id: u8) -> u8;
    async fn list(&self) -> impl Stream<Item = u8>;
}

#[rpcnet::service(name = "Stock")]
trait New {
    async fn count(&self, id: u8) -> Result<u8, HandlerError> {
        if id > 0 { Ok(id) } else { Err(HandlerError::not_found("no such article")) }
    }

    async fn list(&self) -> impl Stream<Item = Result<u8, HandlerError>> {
        stream::iter([self.count(1).await, self.count(0).await])
    }
}

impl New for () {}

async fn call_with_old_version(channel: impl Channel) {
    let client = OldClient::new(channel);
    assert_eq!(client.count(1).await.expect("a value"), 1);
    let mut items = client.list().await.expect("a stream");
    assert_eq!(items.try_next().await.expect("an item"), Some(1));
    for error in [client.count(0).await.err(), items.try_next().await.err()] {
        let error = error.expect("the error of the handler");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Application, Executed::Yes));
        assert_eq!(error.class(), Some(ErrorClass::NotFound));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_method_can_gain_an_error() -> Result<(), Box<dyn std::error::Error>> {
    let worker = Server::builder(development().build()?).service(NewServer::new(())).start().await?;
    call_with_old_version(raw_client(&worker).await).await;

    let director = Server::builder(development().build()?).service(OldServer::forward(raw_client(&worker).await));
    let director = director.start().await?;
    call_with_old_version(raw_client(&director).await).await;
    let error = NewClient::new(raw_client(&director).await).count(0).await.expect_err("an unknown article");
    assert_eq!(error.into_application(), Some(HandlerError::not_found("no such article")));
    #[cfg(feature = "json")]
    {
        let client = rpcnet::JsonClient::new(raw_client(&director).await);
        let error = client.unary("Stock.count", r#"{"id": 0}"#).await.expect_err("an unknown article");
        assert!(error.into_application().is_some_and(|json| json.contains("no such article")));
    }
    Ok(())
}

impl Old for () {
    async fn count(&self, id: u8) -> u8 {
        id
    }

    async fn list(&self) -> impl Stream<Item = u8> {
        stream::empty()
    }
}

#[cfg(feature = "reflection")]
#[test]
fn gaining_or_losing_an_error_is_a_compatible_change() {
    let old = rpcnet::reflection::describe::<OldServer<()>>();
    let new = rpcnet::reflection::describe::<NewServer<()>>();
    assert!(old.to_string().contains("async fn list(&self) -> impl Stream<Item = u8>;"), "{old}");
    assert!(old.types.is_empty(), "{old}");
    for (from, to) in [(&old, &new), (&new, &old), (&new, &new)] {
        assert_eq!([from.breaking_changes(to), from.uncertain_changes(to), to.warnings()].concat(), [""; 0]);
    }
}
