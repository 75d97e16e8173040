// The server decodes each argument, and lends it for the time of the call. It can create references in slices, tuples,
// options and standard collections, but not in other types.
// Remedy: use an owned, concrete type.

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, path: &'static std::path::Path) -> Result<(), String>;
    async fn sum(&self, numbers: std::ops::Range<&u64>) -> Result<u64, String>;
    async fn show(&self, item: impl std::fmt::Display) -> Result<(), String>;
}

fn main() {}
