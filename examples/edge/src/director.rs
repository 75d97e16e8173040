//! The director in the cloud: accepts workers, and passes the calls of users on to them.

use std::error::Error;

use rpcnet::{Identity, prelude::*};
use rpcnet_cluster::{ClusterChannel, ClusterClient, DialInWorkers, Registration, Tags};

use crate::model::ModelServer;

/// Accepts a worker only for the site that its certificate names. Its name must start with the site, so that no
/// site can take the names of another one.
fn authorize(worker: &Registration<'_>) -> Result<Tags, String> {
    let site = worker.tags.get("site").ok_or("the tag `site` is missing")?;
    if !worker.identity.is_some_and(|identity| identity.has_name(&format!("{site}.edge.example"))) {
        return Err(format!("the certificate is not for the site `{site}`"));
    }
    if !worker.name.starts_with(&format!("{site}-")) {
        return Err(format!("the name must start with `{site}-`"));
    }
    Tags::default().with("site", site).map_err(|error| error.to_string())
}

/// Starts a director that trusts the certificates of `sites`. Returns it with its channel to the workers in Berlin.
pub(crate) async fn start(own: &Identity, sites: &[&Identity]) -> Result<(Server, ClusterChannel), Box<dyn Error>> {
    let config = ServerConfig::builder()
        .with_bind_addr("127.0.0.1:0")
        .with_identity(own.clone())
        .with_client_ca_cert(sites.iter().map(|site| site.certificate_pem()).collect::<String>())
        // Users have no certificates.
        .with_client_auth_optional(true)
        .with_calls_to_clients(true);
    let workers = DialInWorkers::new(authorize);
    let server = Server::builder(config.build()?).service(workers.service());
    let berlin = ClusterClient::new(workers, ClientConfig::trusting(own).build()?).channel("site=berlin");
    Ok((server.service(ModelServer::forward(berlin.clone())).start().await?, berlin))
}
