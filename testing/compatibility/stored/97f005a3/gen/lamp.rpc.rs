use rpcnet::prelude::{Stream, Streaming};

#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Level(pub u8);

pub type Outcome<T> = Result<T, String>;

/// A lamp.
#[rpcnet::service(blocking, lock = "97f005a3/gen/schema.lock")]
pub trait Lamp {
    /// Returns the level.
    async fn level(&self) -> Level {
        Level(1)
    }

    #[deprecated]
    async fn fail(&self) -> Outcome<Level>;

    #[rpc(resume = from)]
    async fn count(&self, from: u64) -> impl Stream<Item = u64>;

    async fn echo(&self, levels: Streaming<Level>) -> Outcome<impl Stream<Item = Level>>;

    #[cfg(false)]
    async fn missing(&self, missing: Missing);
}
