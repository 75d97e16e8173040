// The argument of `resume` is set to the field of the last item that `cursor` names.
// Remedy: give the argument the type of that field, or an `Option` of it.

use rpcnet::prelude::*;

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Event {
    pub id: u64,
}

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = after, cursor = id)]
    async fn events(&self, after: String) -> Result<impl Stream<Item = Result<Event, String>>, String>;
}

fn main() {}
