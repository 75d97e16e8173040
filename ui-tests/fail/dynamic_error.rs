// `Box<dyn Error>` can be the error of a method, but no other part of a message.
// Remedy: use `HandlerError` or a `String` there.

#[rpcnet::service]
pub trait Checker {
    async fn check(&self) -> Result<Vec<Box<dyn std::error::Error>>, Box<dyn std::error::Error>>;
}

fn main() {}
