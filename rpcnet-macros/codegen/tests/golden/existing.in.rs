#[rpcnet::service]
#[async_trait]
pub trait Users: Accounts {
    async fn find(&self, names: &[&str]) -> anyhow::Result<User>;
    #[rpc(skip)]
    async fn purge(&self) -> Result<(), StoreError>;
}
