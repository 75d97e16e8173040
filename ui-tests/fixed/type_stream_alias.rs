pub type EventStream = futures::stream::BoxStream<'static, u32>;

#[rpcnet::service]
pub trait Events {
    #[rpc(stream)]
    async fn watch(&self) -> Result<EventStream, String>;
}
