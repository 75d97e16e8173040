#[rpcnet::service]
pub trait Telemetry {
    async fn watch(&self) -> impl rpcnet::stream::Stream<Item = u32>;
}
