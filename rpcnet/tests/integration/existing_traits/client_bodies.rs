//! The option `on_client`.

use std::sync::Arc;

use async_trait::async_trait;
use rpcnet::{InProcess, channels::Remote};

use super::{StoreResult, wrong_server};

#[rpcnet::service]
#[async_trait]
trait Tickets: Send + Sync {
    #[rpc(on_client = "remote")]
    fn place(&self) -> &str;

    #[rpc(on_client = self::smaller(a, b) < 3)]
    fn is_small(&self, a: u8, b: u8, unused: bool) -> bool;

    #[rpc(on_client = self.count().await.unwrap_or(u8::MAX), idempotent)]
    async fn count(&self) -> u8;

    #[rpc(on_client = {
        *id = Tickets::issued(self, *id).await?;
        Ok(())
    })]
    async fn issue(&self, id: &mut u8) -> StoreResult<()> {
        *id = 0;
        Ok(())
    }

    async fn issued(&self, mut id: u8) -> StoreResult<u8> {
        self.issue(&mut id).await?;
        Ok(id)
    }

    #[rpc(on_client)]
    async fn origin(&self) -> StoreResult<String> {
        Ok("default".into())
    }
}

fn smaller(a: u8, b: u8) -> u8 {
    a.min(b)
}

struct Table;

#[async_trait]
impl Tickets for Table {
    fn place(&self) -> &'static str {
        "table"
    }

    fn is_small(&self, _: u8, _: u8, _: bool) -> bool {
        false
    }

    async fn count(&self) -> u8 {
        7
    }

    async fn issue(&self, id: &mut u8) -> StoreResult<()> {
        *id += 1;
        Ok(())
    }

    async fn origin(&self) -> StoreResult<String> {
        Ok("table".into())
    }
}

fn clients(channel: InProcess) -> [Arc<dyn Tickets>; 2] {
    [Arc::new(TicketsClient::new(channel.clone())), Arc::new(Remote(channel))]
}

#[tokio::test]
async fn clients_run_the_named_body_of_a_local_method() {
    for tickets in clients(InProcess::new(TicketsServer::new(Table))) {
        assert_eq!(tickets.place(), "remote");
        assert!(tickets.is_small(2, 9, false));
        assert_eq!(tickets.origin().await.expect("a response"), "default");
    }
    let served = Vec::from_iter(TicketsMethods::SERVICE.methods().iter().map(rpcnet::services::Method::full_name));
    assert_eq!(served, ["Tickets.count", "Tickets.issued"]);
}

#[tokio::test]
async fn body_of_an_infallible_method_calls_the_server_and_handles_a_failure() {
    for (channel, expected) in [(InProcess::new(TicketsServer::new(Table)), 7), (wrong_server(), u8::MAX)] {
        for tickets in clients(channel) {
            assert_eq!(tickets.count().await, expected);
        }
    }
}

#[tokio::test]
async fn body_copies_a_changed_argument_back() {
    for tickets in clients(InProcess::new(TicketsServer::new(Table))) {
        let mut id = 1;
        tickets.issue(&mut id).await.expect("a response");
        assert_eq!(id, 2);
    }
}

#[rpcnet::service(implement)]
trait Limits {
    #[rpc(on_client)]
    const VERSION: u8 = 1;
    #[rpc(on_client = 2)]
    const BATCH: u8 = 1;
    #[rpc(on_client = "remote")]
    const PLACE: &'static str;

    async fn used(&self) -> StoreResult<u8>;
}

#[test]
fn clients_have_the_named_value_of_a_constant() {
    fn constants<L: Limits>() -> (u8, u8, &'static str) {
        (L::VERSION, L::BATCH, L::PLACE)
    }
    assert_eq!([constants::<LimitsClient>(), constants::<Remote<InProcess>>()], [(1, 2, "remote"); 2]);
}
