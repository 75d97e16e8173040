// `implement` lists the types that implement the trait by calling the service, and `error` names a type.
// Remedy: list `client`, `remote`, both or none.

#[rpcnet::service(implement = false, error)]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
    async fn leave(&self) -> Result<(), String>;
}

fn main() {}
