// The server lends an argument only until the method has returned. An `impl Stream` counts as borrowing all arguments.
// Remedy: take the argument by value, or return a `BoxStream<'static, T>`.

#[rpcnet::service]
pub trait Words {
    async fn split(&self, text: &str) -> impl futures::Stream<Item = String>;
    async fn lines<'a>(&self, text: &'a str) -> futures::stream::BoxStream<'a, String>;
}

fn main() {}
