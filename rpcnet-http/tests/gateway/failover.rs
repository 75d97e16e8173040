//! The gateway repeats and resumes calls like a typed client.

use std::future::pending;

use tokio::sync::mpsc;

use super::*;

#[rpcnet::service(name = "shop.Orders")]
trait Model {
    #[rpc(idempotent)]
    async fn score(&self) -> Result<u64, ()>;
    async fn charge(&self) -> Result<u64, ()>;
    #[rpc(resume = from)]
    async fn numbers(&self, from: u64) -> Result<impl Stream<Item = Result<u64, ()>>, ()>;
    #[rpc(resume = after, cursor = entry_id)]
    async fn entries(&self, after: Option<String>) -> Result<impl Stream<Item = Result<Entry, ()>>, ()>;
}

/// A server that answers. If it has a sender, it reports each call there, and gets stuck before or after one item.
struct MyModel(Option<mpsc::UnboundedSender<()>>);

async fn stick(stuck: Option<mpsc::UnboundedSender<()>>) {
    if stuck.is_some_and(|stuck| stuck.send(()).is_ok()) {
        pending().await
    }
}

impl MyModel {
    fn items<T: Send, I: Iterator<Item = T> + Send>(&self, items: I) -> impl Stream<Item = Result<T, ()>> + use<T, I> {
        let stuck = self.0.clone();
        stream::iter(items.enumerate()).then(move |(index, item)| {
            let stuck = stuck.clone().filter(|_| index == 1);
            async move {
                stick(stuck).await;
                Ok(item)
            }
        })
    }
}

impl Model for MyModel {
    async fn score(&self) -> Result<u64, ()> {
        stick(self.0.clone()).await;
        Ok(7)
    }

    async fn charge(&self) -> Result<u64, ()> {
        self.score().await
    }

    async fn numbers(&self, from: u64) -> Result<impl Stream<Item = Result<u64, ()>>, ()> {
        Ok(self.items(from..8))
    }

    async fn entries(&self, after: Option<String>) -> Result<impl Stream<Item = Result<Entry, ()>>, ()> {
        let ids = ["a", "b", "c"].into_iter().filter(move |id| Some(*id) > after.as_deref());
        Ok(self.items(ids.map(|id| Entry { entry_id: id.into() })))
    }
}

/// Returns the response to a request during which the server is replaced.
async fn post_during_restart(method: &str, body: &str) -> Result<(u16, String), Box<dyn Error>> {
    let serve = |config, model| Server::builder(config).service(ModelServer::new(model)).reflection().start();
    let (stuck, mut is_stuck) = mpsc::unbounded_channel();
    let old = serve(ServerConfig::development().build()?, MyModel(Some(stuck))).await?;
    let same_port = ServerConfig::development().with_bind_addr(old.local_addr()).build()?;
    let client = Client::connect(old.local_addr(), ClientConfig::development().build()?).await?;
    let gateway = Gateway::builder(client).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let restart = async {
        is_stuck.recv().await;
        old.shutdown_now().await;
        serve(same_port, MyModel(None)).await
    };
    let (response, new) = tokio::join!(post(gateway.local_addr(), method, body, ""), restart);
    let _new = new?;
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn only_idempotent_calls_are_repeated() -> TestResult {
    assert_eq!(post_during_restart("score", "{}").await?, (200, "7".to_owned()));
    assert_eq!(post_during_restart("charge", "{}").await?.0, 502);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn resumable_streams_outlast_their_server() -> TestResult {
    assert_eq!(post_during_restart("numbers/all", r#"{"from":5}"#).await?, (200, "[5,6,7]".to_owned()));
    let entries = r#"[{"entryId":"a"},{"entryId":"b"},{"entryId":"c"}]"#;
    assert_eq!(post_during_restart("entries/all", "{}").await?, (200, entries.to_owned()));
    Ok(())
}
