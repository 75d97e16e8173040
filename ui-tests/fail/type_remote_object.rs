// A client is bound to its connection, so a method cannot return or take one.
// Remedy: return an id, and pass it to later calls.

#[rpcnet::service]
pub trait Counter {
    async fn increase(&self) -> u64;
}

#[rpcnet::service]
pub trait Counters {
    async fn create(&self) -> CounterClient;
}

fn main() {}
