#[rpcnet::service]
pub trait Lamp {
    async fn toggle(&self) {}
    async fn level(&self) -> Level;
    async fn watch(&self) -> impl Stream<Item = u8>;
}
