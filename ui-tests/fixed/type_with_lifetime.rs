#[derive(serde::Serialize, serde::Deserialize)]
pub struct Guest<'a> {
    pub name: std::borrow::Cow<'a, str>,
}

#[rpcnet::service]
pub trait Greeting {
    async fn visit(&self, guest: Guest<'_>);
    async fn greet<'a>(&self, guest: &'a Guest<'a>);
}
