// A method returns either one value or one stream, which only a `Result` can contain.
// Remedy: return the stream itself.

pub struct Page<T>(pub T);

#[rpcnet::service]
pub trait Telemetry {
    async fn watch(&self) -> Page<impl rpcnet::stream::Stream<Item = u32>>;
}

fn main() {}
