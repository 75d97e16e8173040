// `resume` names the argument that tells the handler where to start.
// Remedy: name an argument of the method.

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = from)]
    async fn tokens(&self, start: u64) -> Result<impl Stream<Item = Result<String, String>>, String>;
}

fn main() {}
