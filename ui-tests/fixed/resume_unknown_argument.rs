use rpcnet::prelude::*;

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = start)]
    async fn tokens(&self, start: u64) -> Result<impl Stream<Item = Result<String, String>>, String>;
}
