// Without `#[async_trait]`, a client implements its trait only on request.
// Remedy: add the option `implement`.

#[rpcnet::service]
pub trait Clock {
    async fn hour(&self, zone: &str) -> Result<u8, rpcnet::HandlerError>;
}

pub fn remote(client: ClockClient) -> impl Clock {
    client
}

fn main() {}
