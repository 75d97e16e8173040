// A method without a `Result` cannot report a failed call. For a named type, only rustc sees that.
// Remedy: return a `Result`, or write `implement()` and implement the trait for the client yourself.

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Clock {
    async fn uptime(&self) -> std::time::Duration;
}

pub fn remote(client: ClockClient) -> Box<dyn Clock> {
    Box::new(client)
}

fn main() {}
