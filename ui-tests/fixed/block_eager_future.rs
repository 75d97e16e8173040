pub struct Journal(std::sync::mpsc::Sender<u8>);

#[rpcnet::service]
impl Journal {
    #[rpc(lazy)]
    pub fn append(&self, entry: u8) -> impl Future<Output = Result<(), String>> + Send {
        std::future::ready(self.0.send(entry).map_err(|error| error.to_string()))
    }
}
