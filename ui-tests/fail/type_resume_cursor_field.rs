// `cursor` names a field of the items.
// Remedy: name a field that the items have.

use rpcnet::prelude::*;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Event {
    pub id: u64,
}

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = after, cursor = offset)]
    async fn events(&self, after: Option<u64>) -> Result<impl Stream<Item = Result<Event, String>>, String>;
}

fn main() {}
