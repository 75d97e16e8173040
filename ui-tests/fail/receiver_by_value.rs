// Concurrent calls share the handler, so a method cannot take it by value or by `&mut`.
// Remedy: write `&self`, and use a `Mutex` or an atomic for mutable state.

#[rpcnet::service]
pub trait Greeting {
    async fn consume(self) -> Result<(), String>;
    async fn change(&mut self) -> Result<(), String>;
    async fn share(self: std::sync::Arc<Self>) -> Result<(), String>;
    async fn borrow(&'static self) -> Result<(), String>;
}

fn main() {}
