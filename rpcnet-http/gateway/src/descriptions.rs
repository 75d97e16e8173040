//! Reads the descriptions of the services behind a channel.

use rpcnet::{
    CallError, Channel, Metadata,
    reflection::{ReflectionClient, ReflectionError, ServiceDescription},
};

use crate::LocalServer;

/// Reads descriptions from a server: directly if it runs in this process, and otherwise from its reflection service.
pub struct Source<C> {
    local: Option<LocalServer>,
    reflection: ReflectionClient<C>,
    /// The services to describe. If empty, all except built-in ones, such as `rpcnet.Reflection`.
    names: Vec<String>,
}

impl<C: Channel> Source<C> {
    /// Creates a source that sends `metadata` to the reflection service.
    pub fn new(channel: C, metadata: Metadata, names: Vec<String>) -> Self {
        let local = LocalServer::of(&channel);
        Self { local, reflection: ReflectionClient::new(channel).with_metadata(metadata), names }
    }

    /// Returns the current descriptions.
    pub async fn describe(&self) -> Result<Vec<ServiceDescription>, CallError<ReflectionError>> {
        let mut names = self.names.clone();
        if names.is_empty() {
            names = match &self.local {
                Some(server) => server.descriptions().map(|service| service.name.clone()).collect(),
                None => self.reflection.services().await?,
            };
            names.retain(|name| !name.starts_with("rpcnet."));
        }
        let mut services = Vec::new();
        for name in names {
            services.push(self.describe_service(name).await?);
        }
        Ok(services)
    }

    async fn describe_service(&self, name: String) -> Result<ServiceDescription, CallError<ReflectionError>> {
        let Some(server) = &self.local else { return self.reflection.describe(name).await };
        let service = server.descriptions().find(|service| service.name == name);
        service.cloned().ok_or(CallError::Application(ReflectionError::UnknownService(name)))
    }
}
