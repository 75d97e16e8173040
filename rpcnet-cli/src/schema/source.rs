//! Reads descriptions of services from a server, from a file, or from git.

use std::{convert::Infallible, error::Error, io, path::Path, process, str::FromStr};

use rpcnet::{
    __internal::{
        encoding::{Revision, read_lock},
        input::{read_text, text_of},
    },
    reflection::ServiceDescription,
};

use crate::{
    connection::{Connection, ConnectionOptions},
    describe::describe_all,
};

/// The place from which a version of the services is read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The address of a server with the reflection service.
    Server(String),
    File(String),
    /// A git revision and a path, such as `main:schema.lock`.
    Git(String),
}

impl FromStr for Source {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        let text = text.to_owned();
        Ok(match text.rsplit_once(':') {
            _ if Path::new(&text).exists() => Self::File(text),
            // On Windows, a path can start with a drive.
            _ if cfg!(windows) && Path::new(&text).is_absolute() => Self::File(text),
            _ if text.starts_with("unix:") || text.contains("://") => Self::Server(text),
            Some((_, port)) if port.parse::<u16>().is_ok() => Self::Server(text),
            Some(_) => Self::Git(text),
            None => Self::File(text),
        })
    }
}

/// Services, each with the revision of its description.
pub(super) type Revised = Vec<(ServiceDescription, Revision)>;

impl Source {
    /// Returns the services, sorted by name and with only the parts that affect compatibility.
    pub(super) async fn read(&self, options: &ConnectionOptions) -> Result<Vec<ServiceDescription>, Box<dyn Error>> {
        Ok(normalized(&self.read_documented(options).await?, for_comparison))
    }

    /// Returns the services of [`read`](Self::read), each with the revision of its description.
    pub(super) async fn read_revised(&self, options: &ConnectionOptions) -> Result<Revised, Box<dyn Error>> {
        let services = self.load(options).await?.into_iter();
        let mut services = Vec::from_iter(services.map(|(service, revision)| (for_comparison(&service), revision)));
        services.sort_by(|(left, _), (right, _)| left.name.cmp(&right.name));
        Ok(services)
    }

    /// Returns the services as the source describes them.
    pub(crate) async fn read_documented(
        &self,
        options: &ConnectionOptions,
    ) -> Result<Vec<ServiceDescription>, Box<dyn Error>> {
        Ok(self.load(options).await?.into_iter().map(|(service, _)| service).collect())
    }

    async fn load(&self, options: &ConnectionOptions) -> Result<Revised, Box<dyn Error>> {
        match self {
            Self::Server(target) => {
                let services = application_services(&options.connect(target).await?).await?;
                Ok(services.into_iter().map(|service| (service, Revision::Current)).collect())
            }
            Self::File(path) => Ok(of_file(Path::new(path))?),
            Self::Git(object) => Ok(parse(object, &git_show(object)?)?),
        }
    }
}

pub(super) fn of_file(path: &Path) -> Result<Revised, String> {
    let name = path.display().to_string();
    let text = read_text(path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            format!("cannot read `{name}`: {error}; create it with `rpcnet schema lock`, or with `cargo test`")
        }
        _ => format!("cannot read `{name}`: {error}"),
    })?;
    parse(&name, &text)
}

fn parse(name: &str, text: &str) -> Result<Revised, String> {
    read_lock(text).map_err(|error| format!("`{name}` is not a schema lock file: {error}"))
}

/// Returns the services of a server as a lock file contains them.
pub(super) async fn of_server(connection: &Connection) -> Result<Vec<ServiceDescription>, Box<dyn Error>> {
    Ok(normalized(&application_services(connection).await?, ServiceDescription::for_lock_file))
}

/// Returns the services of a server, except for rpcnet's own.
async fn application_services(connection: &Connection) -> Result<Vec<ServiceDescription>, Box<dyn Error>> {
    let mut services = describe_all(connection).await?;
    services.retain(|service| !service.name.starts_with("rpcnet."));
    Ok(services)
}

/// Removes the parts of a description that do not affect compatibility.
fn for_comparison(service: &ServiceDescription) -> ServiceDescription {
    let mut service = service.for_lock_file();
    for method in &mut service.methods {
        method.timeout = None;
        method.resume = None;
        method.cursor = None;
    }
    service
}

/// Reduces each description, and sorts them by name.
fn normalized(
    services: &[ServiceDescription],
    reduce: fn(&ServiceDescription) -> ServiceDescription,
) -> Vec<ServiceDescription> {
    let mut services: Vec<_> = services.iter().map(reduce).collect();
    services.sort_by(|left, right| left.name.cmp(&right.name));
    services
}

/// Returns the content of a file in a git revision.
fn git_show(object: &str) -> Result<String, Box<dyn Error>> {
    let shown = process::Command::new("git").args(["show", "--end-of-options", object]).output();
    let shown = shown.map_err(|error| format!("cannot run git to read `{object}`: {error}"))?;
    if !shown.status.success() {
        return Err(format!("cannot read `{object}`: {}", String::from_utf8_lossy(&shown.stderr).trim()).into());
    }
    Ok(text_of(&*shown.stdout).map_err(|error| format!("cannot read `{object}`: {error}"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distinguishes_an_address_a_file_and_a_git_revision() {
        let check = |text: &str, expected: fn(String) -> Source| {
            assert_eq!(text.parse(), Ok(expected(text.to_owned())));
        };
        check("localhost:7443", Source::Server);
        #[cfg(windows)]
        check(r"C:\missing\schema.lock", Source::File);
        check("[::1]:7443", Source::Server);
        check("wss://example.com/rpc", Source::Server);
        check("unix:/run/shop.sock", Source::Server);
        check("schema.lock", Source::File);
        check("main:schema.lock", Source::Git);
        check("HEAD~2:./schema.lock", Source::Git);
    }
}
