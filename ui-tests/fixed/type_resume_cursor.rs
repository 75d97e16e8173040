use rpcnet::prelude::*;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Event {
    pub id: u64,
}

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = after, cursor = id)]
    async fn events(&self, after: Option<u64>) -> Result<impl Stream<Item = Result<Event, String>>, String>;
}
