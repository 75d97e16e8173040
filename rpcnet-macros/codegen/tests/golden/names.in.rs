/// A user's types may be called `C` and `H`, and methods and arguments may have the names of keywords.
#[rpcnet::service]
pub trait r#Match {
    async fn r#type(&self, r#in: C, call: Vec<C_>) -> Result<H, String>;
}
