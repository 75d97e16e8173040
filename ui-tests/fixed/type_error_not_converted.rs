#[derive(serde::Serialize, serde::Deserialize)]
pub struct FileError(String);

impl From<std::io::Error> for FileError {
    fn from(error: std::io::Error) -> Self {
        Self(error.kind().to_string())
    }
}

#[rpcnet::service(error = FileError)]
pub trait Files {
    async fn size(&self) -> std::io::Result<u64>;
}
