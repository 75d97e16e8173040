// Callers may match on the variants of an enum, so it is never replaced with a text on its own.
// Remedy: derive both traits, and skip the variants that stay on the server.

pub enum Error {
    Missing,
    Disk(std::io::Error),
}

pub type Result<T> = std::result::Result<T, Error>;

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Blobs {
    async fn delete(&self, key: &str) -> Result<()>;
}

fn main() {}
