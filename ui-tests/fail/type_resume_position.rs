// Without `cursor`, the argument of `resume` counts the items, so it must be an integer.
// Remedy: use `u64`, or add `cursor`.

use rpcnet::prelude::*;

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = from)]
    async fn tokens(&self, from: String) -> Result<impl Stream<Item = Result<String, String>>, String>;
}

fn main() {}
