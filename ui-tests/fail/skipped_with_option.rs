// The options of a method concern its remote calls, and a skipped method has none.
// Remedy: remove `skip`, or the other options.

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
    #[rpc(skip, allow = "admin.example")]
    async fn leave(&self) -> Result<(), String>;
}

fn main() {}
