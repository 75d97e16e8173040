//! A replica of the control plane: a director that shares its agents with the other replicas.

use std::{future::ready, net::TcpListener, sync::Arc};

use rpcnet::{HandlerError, PeerIdentity, User, prelude::*};
use rpcnet_cluster::{ClusterClient, DialInWorkers, Registration, StaticWorkers, Tags};

use crate::{
    api::{AgentServer, CONTROL, Control, ControlServer, OPERATOR},
    store::Store,
};

/// Starts a replica. `replicas` lists all of them, and would be `DnsWorkers` in production.
pub async fn start(
    name: &'static str,
    listener: TcpListener,
    replicas: StaticWorkers,
    store: &Arc<Store>,
) -> anyhow::Result<Server> {
    let identity = store.identity(CONTROL)?;
    let client_config = crate::client_config(store.ca_cert()).with_identity(identity.clone()).build()?;
    let config = ServerConfig::builder()
        .with_tcp_listener(listener)
        .with_identity(identity)
        .with_client_ca_cert(store.ca_cert())
        // An agent has no certificate until it has enrolled.
        .with_client_auth_optional(true)
        .with_calls_to_clients(true);
    let (for_users, for_agents) = (Arc::clone(store), Arc::clone(store));
    let server = Server::builder(config.build()?)
        .authenticate(move |caller| ready(authenticate(&for_users, caller.peer_identity())))
        .public(["Control.enrol"]);

    let workers = DialInWorkers::new(move |agent| authorize(&for_agents, agent));
    let workers = workers.with_other_directors(replicas, [CONTROL]);
    let server = server.service(workers.service());
    let agents = ClusterClient::new(workers, client_config);
    let control = ControlServer::new(Replica { name, store: Arc::clone(store), agents: agents.clone() });
    let forwarded = AgentServer::forward_with(agents.channel(""), move |_, call| {
        Ok(agents.channel_to(call.argument::<String>("agent")?))
    });
    Ok(server.service(control).service(forwarded).start().await?)
}

/// Returns the name in a certificate as the user, unless the name belongs to a revoked agent.
fn authenticate(store: &Store, identity: Option<&PeerIdentity>) -> Result<User, RpcError> {
    match identity.and_then(|identity| identity.names().next()) {
        Some(name) if name == CONTROL || name == OPERATOR || store.is_enrolled(name) => Ok(User::named(name)),
        _ => Err(RpcError::unauthenticated("no certificate, or a revoked one")),
    }
}

/// Accepts an agent only under the name in its certificate.
fn authorize(store: &Store, agent: &Registration<'_>) -> Result<Tags, String> {
    match agent.identity {
        Some(identity) if identity.has_name(agent.name) && store.is_enrolled(agent.name) => Ok(Tags::default()),
        _ => Err("the certificate is revoked, or is not for this agent".into()),
    }
}

struct Replica {
    name: &'static str,
    store: Arc<Store>,
    agents: ClusterClient,
}

impl Control for Replica {
    async fn invite(&self, name: String) -> Result<String, HandlerError> {
        self.store.invite(name)
    }

    async fn enrol(&self, token: String, public_key: String) -> Result<String, HandlerError> {
        self.store.enrol(&token, &public_key)
    }

    async fn report(&self, event: String) {
        if let Some(agent) = Context::current().as_ref().and_then(Context::user_id) {
            println!("{} has an event from {agent}: {event}", self.name);
        }
    }

    async fn list(&self) -> Vec<String> {
        self.agents.all_workers().iter().map(|agent| agent.id().to_string()).collect()
    }

    async fn revoke(&self, name: String) -> Result<(), HandlerError> {
        self.store.revoke(&name);
        Ok(self.agents.disconnect_worker(&name).await?)
    }
}
