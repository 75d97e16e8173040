// The server may override the default of a local method or of a constant, and the client would not know.
// Remedy: confirm the default with `on_client`, or give that option a value. To ask the server, write an `async fn`.

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Clock {
    async fn hour(&self) -> Result<u8, rpcnet::HandlerError>;

    fn is_exact(&self) -> bool {
        false
    }
}

pub fn remote(client: ClockClient) -> Box<dyn Clock> {
    Box::new(client)
}

fn main() {}
