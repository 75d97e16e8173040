//! A module of the application. rpcnet has added one attribute, and serde's derives.

use async_trait::async_trait;

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub struct User {
    pub name: String,
    pub email: String,
}

#[rpcnet::service]
#[async_trait]
pub trait Users: Send + Sync {
    async fn find(&self, name: &str) -> anyhow::Result<Option<User>>;
}

pub struct Table(Vec<User>);

impl Table {
    pub fn open() -> Self {
        Self(vec![User { name: "Ada".into(), email: "ada@example.com".into() }])
    }
}

#[async_trait]
impl Users for Table {
    async fn find(&self, name: &str) -> anyhow::Result<Option<User>> {
        Ok(self.0.iter().find(|user| user.name == name).cloned())
    }
}
