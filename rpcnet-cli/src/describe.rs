//! `rpcnet list` and `rpcnet describe`, which print the services of a server.

use std::{error::Error, fmt};

use rpcnet::{
    CallError, ErrorKind, Executed,
    reflection::{MethodDescription, ReflectionClient, ReflectionError, ServiceDescription},
};
use serde::Serialize;

use crate::{
    connection::{self, Connection, ConnectionArgs},
    failure::Failure,
};

/// List the services of a server
///
/// The server needs the reflection service, which `ServerBuilder::reflection` adds.
#[derive(Debug, clap::Args)]
pub(crate) struct List {
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Print the methods of services, and the types that they use
///
/// The server needs the reflection service, which `ServerBuilder::reflection` adds.
///
/// Shows the names that are used on the wire. Without a service name, the output includes rpcnet's own services. Some
/// types are described completely only if they derive `schemars::JsonSchema`.
#[derive(Debug, clap::Args)]
pub(crate) struct Describe {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// Service, or method of a service [default: all services]
    #[arg(value_name = "SERVICE[.METHOD]")]
    name: Option<String>,
}

/// The output of `rpcnet list`: the names of the services.
#[derive(Debug, Serialize)]
pub(crate) struct Services(Vec<String>);

/// The output of `rpcnet describe`: the descriptions of the services.
#[derive(Debug, Serialize)]
pub(crate) struct Descriptions(Vec<ServiceDescription>);

impl List {
    pub(crate) async fn run(self) -> Result<Services, Box<dyn Error>> {
        Ok(Services(services(&self.connection.connect().await?).await?))
    }
}

impl Describe {
    pub(crate) async fn run(self) -> Result<Descriptions, Box<dyn Error>> {
        let connection = self.connection.connect().await?;
        let descriptions = match self.name {
            Some(name) => vec![describe(&connection, &name).await?],
            None => describe_all(&connection).await?,
        };
        crate::output::print_warnings(descriptions.iter().flat_map(ServiceDescription::warnings))?;
        crate::output::print_warnings(descriptions.iter().flat_map(ServiceDescription::losses))?;
        Ok(Descriptions(descriptions))
    }
}

/// Requests the descriptions of all services of the server.
pub(crate) async fn describe_all(connection: &Connection) -> Result<Vec<ServiceDescription>, Box<dyn Error>> {
    let mut descriptions = Vec::new();
    for service in services(connection).await? {
        descriptions.extend(describe_service(connection, &service).await?);
    }
    Ok(descriptions)
}

async fn services(connection: &Connection) -> Result<Vec<String>, Box<dyn Error>> {
    reflection(connection).services().await.map_err(explain)
}

/// Requests the description of a service or of one of its methods.
pub(crate) async fn describe(connection: &Connection, name: &str) -> Result<ServiceDescription, Box<dyn Error>> {
    // The name of a service can contain dots, but a method name cannot.
    let parts = name.rsplit_once('.');
    // A request for a service that does not exist would count as a failed call of the server.
    let listed = if parts.is_some() { services(connection).await.unwrap_or_default() } else { Vec::new() };
    let is_listed = |service: &str| listed.iter().any(|listed| listed == service);
    let is_method = parts.is_some_and(|(service, _)| is_listed(service)) && !is_listed(name);
    if !is_method && let Some(service) = describe_service(connection, name).await? {
        return Ok(service);
    }
    if let Some((service, method)) = parts
        && let Some(description) = describe_service(connection, service).await?
    {
        let description = description.method(method);
        return description.ok_or_else(|| unknown(format!("the service `{service}` has no method `{method}`")));
    }
    Err(unknown(format!("the server has no service `{name}`")))
}

fn unknown(message: String) -> Box<dyn Error> {
    Failure::new(ErrorKind::UnknownMethod, Executed::No, message).into()
}

/// Requests the description of a method, and that of its service, which contains the types.
pub(crate) async fn describe_method(
    connection: &Connection,
    name: &str,
) -> Result<(ServiceDescription, MethodDescription), Box<dyn Error>> {
    let mut service = describe(connection, name).await?;
    // If `name` is a method, the returned service contains only this method.
    let method = service.methods.pop().filter(|_| name != service.name);
    let method = method.ok_or_else(|| format!("`{name}` is a service: add the name of a method"))?;
    Ok((service, method))
}

/// Requests the description of a service. Returns `None` if the server does not have it.
async fn describe_service(connection: &Connection, name: &str) -> Result<Option<ServiceDescription>, Box<dyn Error>> {
    match reflection(connection).describe(name.to_owned()).await {
        Ok(description) => Ok(Some(description)),
        Err(CallError::Application(ReflectionError::UnknownService(_))) => Ok(None),
        Err(error) => Err(explain(error)),
    }
}

pub(crate) fn reflection(connection: &Connection) -> ReflectionClient {
    let client = ReflectionClient::new(connection.client.clone());
    client.with_timeout(connection.timeout()).with_metadata(connection.metadata.clone())
}

fn explain(error: CallError<ReflectionError>) -> Box<dyn Error> {
    connection::explain(error, "the server does not describe its services: add `ServerBuilder::reflection`")
}

impl fmt::Display for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.0.iter().map(|name| crate::output::cell(name)).collect();
        f.write_str(&names.join("\n"))
    }
}

impl fmt::Display for Descriptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let descriptions: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&descriptions.join("\n\n"))
    }
}
