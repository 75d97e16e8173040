//! The files that `rpcnet-gen` has written are committed by their users, so they must compile and serve unchanged.

use rpcnet::{prelude::*, stream};

use super::lamp::{Lamp, LampBlockingClient, LampServer, Level, Outcome};
use crate::TestResult;

struct Handler;

impl Lamp for Handler {
    async fn fail(&self) -> Outcome<Level> {
        Err("broken".into())
    }

    async fn count(&self, from: u64) -> impl Stream<Item = u64> {
        stream::iter(from..from + 2)
    }

    async fn echo(&self, levels: Streaming<Level>) -> Outcome<impl Stream<Item = Level>> {
        Ok(levels.filter_map(async |level| level.ok()))
    }
}

#[test]
fn the_generated_client_calls_the_generated_server_through_a_director() -> TestResult {
    let director = LampServer::forward(InProcess::new(LampServer::new(Handler)));
    let client = LampBlockingClient::new(async { Ok(InProcess::new(director)) })?;
    assert_eq!(client.level()?, Level(1));
    #[expect(deprecated)]
    let error = client.fail().err().and_then(CallError::into_application);
    assert_eq!(error.as_deref(), Some("broken"));
    assert_eq!(client.count(3)?.collect::<Result<Vec<_>, _>>()?, [3, 4]);
    assert_eq!(client.echo([Level(5)])?.collect::<Result<Vec<_>, _>>()?, [Level(5)]);
    Ok(())
}
