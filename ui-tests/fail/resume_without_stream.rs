// A single response has no position at which a call could continue.
// Remedy: write `idempotent`, so that the whole call is retried.

#[rpcnet::service]
pub trait Story {
    #[rpc(resume = from)]
    async fn text(&self, from: u64) -> Result<String, String>;
}

fn main() {}
