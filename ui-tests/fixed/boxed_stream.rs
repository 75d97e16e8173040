#[rpcnet::service]
pub trait Telemetry {
    async fn follow(&self) -> Result<impl futures::Stream<Item = u32>, String>;
    async fn listen(&self) -> futures::stream::BoxStream<'static, u32>;
}
