use rpcnet::prelude::*;

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = from)]
    async fn tokens(&self, from: u64) -> Result<impl Stream<Item = Result<String, String>>, String>;
}
