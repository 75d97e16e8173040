// The receiving side must know the concrete type to deserialize a value.
// Remedy: use a concrete type, such as an enum.

#[rpcnet::service]
pub trait Greeting {
    async fn load(&self, shape: Box<dyn std::any::Any>) -> Result<(), Box<dyn std::fmt::Debug>>;
}

fn main() {}
