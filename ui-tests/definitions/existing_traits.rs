//! Traits whose clients implement them.

use std::path::Path;

use async_trait::async_trait;
use futures::stream::BoxStream;

pub type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
pub struct Failure(pub String);

impl From<rpcnet::RpcError> for Failure {
    fn from(error: rpcnet::RpcError) -> Self {
        Self(error.to_string())
    }
}

#[rpcnet::service(blocking)]
#[cfg_attr(not(target_family = "wasm"), async_trait)]
#[cfg_attr(target_family = "wasm", async_trait(?Send))]
pub trait Reader: Send + Sync {
    async fn read<'a>(&self, path: &Path, columns: Option<&'a [&'a str]>) -> Outcome<Vec<u8>>;
    async fn list(&self, prefix: &str) -> Outcome<BoxStream<'static, Outcome<String>>>;
    #[cfg(false)]
    async fn absent(&self) -> Absent;
    #[rpc(skip)]
    async fn fill(&self, buffer: &mut [u8]) -> Result<(), Failure>;

    #[rpc(on_client)]
    fn separator(&self) -> char {
        '/'
    }
}

#[rpcnet::service(error = Failure)]
#[async_trait]
pub trait Writer: Reader {
    type Error;

    async fn write(&self, data: &[u8]) -> Result<(), Self::Error>;
}

#[rpcnet::service(implement, error = Failure)]
pub trait Eraser<E> {
    async fn erase(&self, paths: &[(&Path, bool)]) -> Result<(), E>;
}

#[rpcnet::service(Error = Failure)]
#[async_trait]
pub trait Combined
where
    Self: Writer,
{
}

/// The client does not implement this trait, which is no error until a program needs that.
#[rpcnet::service(implement)]
pub trait Archive {
    const LIMIT: u8 = 1;

    async fn size(&self) -> Result<u64, Failure>;

    fn is_read_only(&self) -> bool {
        false
    }

    #[cfg(true)]
    fn is_full(&self) -> bool {
        false
    }
}
