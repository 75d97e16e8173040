// The macro cannot see that a name stands for a boxed stream.
// Remedy: give the method `#[rpc(stream)]`.

pub type EventStream = futures::stream::BoxStream<'static, u32>;

#[rpcnet::service]
pub trait Events {
    async fn watch(&self) -> Result<EventStream, String>;
}

fn main() {}
