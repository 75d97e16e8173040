// The handler's error must convert to the type that the option `error` names.
// Remedy: implement `From`.

#[derive(serde::Serialize, serde::Deserialize)]
pub struct FileError(String);

#[rpcnet::service(error = FileError)]
pub trait Files {
    async fn size(&self) -> std::io::Result<u64>;
}

fn main() {}
