// Another server would need the requests that the first one has consumed.
// Remedy: remove `resume`, or pass the requests as a `Vec`.

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = from)]
    async fn tokens(&self, from: u64, prompts: Streaming<String>)
    -> Result<impl Stream<Item = Result<String, String>>, String>;
}

fn main() {}
