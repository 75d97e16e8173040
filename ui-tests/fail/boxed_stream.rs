// A server polls a returned stream on any of its threads.
// Remedy: return `impl Stream`, `BoxStream<'static, T>` or `Pin<Box<dyn Stream<Item = T> + Send>>`.

#[rpcnet::service]
pub trait Telemetry {
    async fn follow(&self) -> Result<Box<dyn futures::Stream<Item = u32>>, String>;
    async fn listen(&self) -> futures::stream::LocalBoxStream<'static, u32>;
}

fn main() {}
