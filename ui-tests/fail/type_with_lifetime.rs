// The server decodes an argument into a value that owns its data, so its fields cannot be references.
// Remedy: use `Cow` for the fields, and derive `Serialize` and `Deserialize`.

pub struct Guest<'a> {
    pub name: &'a str,
}

#[rpcnet::service]
pub trait Greeting {
    async fn visit(&self, guest: Guest<'_>);
    async fn greet<'a>(&self, guest: &'a Guest<'a>);
}

fn main() {}
