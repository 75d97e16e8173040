#[derive(serde::Serialize, serde::Deserialize)]
pub enum Error {
    Missing,
    #[serde(skip)]
    Disk(std::io::Error),
}

pub type Result<T> = std::result::Result<T, Error>;

#[rpcnet::service]
#[async_trait::async_trait]
pub trait Blobs {
    async fn delete(&self, key: &str) -> Result<()>;
}
