// `cursor` names a field of the items, and `resume` the argument that is set to it.
// Remedy: add `resume`.

#[derive(serde::Serialize, serde::Deserialize)]
pub struct Event {
    pub id: u64,
}

#[rpcnet::service]
pub trait Story {
    #[rpc(cursor = id)]
    async fn events(&self, after: Option<u64>) -> Result<impl Stream<Item = Result<Event, String>>, String>;
}

fn main() {}
