#[rpcnet::service]
pub trait Words {
    async fn split(&self, text: String) -> impl futures::Stream<Item = String>;
    async fn lines(&self, text: &str) -> futures::stream::BoxStream<'static, String>;
}
