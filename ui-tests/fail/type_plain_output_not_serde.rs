// A value without a `Result` is sent to the client, too.
// Remedy: derive `Serialize` and `Deserialize`.

pub struct Level(pub u8);

#[rpcnet::service]
pub trait Lamp {
    async fn level(&self) -> Level;
    async fn levels(&self) -> Vec<Level>;
    async fn watch(&self) -> impl rpcnet::stream::Stream<Item = Level>;
}

fn main() {}
