//! The service of the workers, which the director offers as well.

use std::time::Duration;

use rpcnet::{prelude::*, stream};
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Token {
    pub(crate) text: String,
    pub(crate) worker: String,
}

#[rpcnet::service(blocking)]
pub(crate) trait Model {
    /// Returns the tokens of the answer, starting at the position `from`.
    #[rpc(resume = from)]
    async fn answer(&self, prompt: String, from: u64) -> impl Stream<Item = Token>;
}

/// A model that repeats its prompt word by word.
pub(crate) struct Parrot {
    pub(crate) worker: String,
}

impl Model for Parrot {
    async fn answer(&self, prompt: String, from: u64) -> impl Stream<Item = Token> {
        let words: Vec<_> = prompt.split(' ').skip(from as usize).map(str::to_owned).collect();
        stream::iter(words).then(async |text| {
            tokio::time::sleep(Duration::from_millis(100)).await;
            Token { text, worker: self.worker.clone() }
        })
    }
}

#[cfg(test)]
mod tests {
    use rpcnet_cluster::TestCluster;

    use super::*;

    #[test]
    fn answer_survives_two_of_three_workers() {
        let parrot = || ModelServer::new(Parrot { worker: "any".into() });
        TestCluster::builder().with_workers(3, move |server| server.service(parrot())).run(async |cluster| {
            let model = ModelClient::new(cluster.channel("role=worker"));
            let mut tokens = model.answer("one two three".into(), 0).await?;
            assert_eq!(tokens.next().await.ok_or("no token")??.text, "one");
            cluster.kill("worker-1").await;
            cluster.kill("worker-2").await;
            for expected in ["two", "three"] {
                assert_eq!(tokens.next().await.ok_or("no token")??.text, expected);
            }
            assert!(tokens.next().await.is_none());
            Ok(())
        });
    }
}
