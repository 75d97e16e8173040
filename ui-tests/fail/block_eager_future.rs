// The trait has an `async fn` in the place of this method, so a caller that delays or drops the future delays or loses the work.
// Remedy: check the callers, and confirm this with `lazy`. A body that is one `async` block needs no option.

pub struct Journal(std::sync::mpsc::Sender<u8>);

#[rpcnet::service]
impl Journal {
    pub fn append(&self, entry: u8) -> impl Future<Output = Result<(), String>> + Send {
        std::future::ready(self.0.send(entry).map_err(|error| error.to_string()))
    }
}

fn main() {}
