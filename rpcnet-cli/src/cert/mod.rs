//! The command `rpcnet cert`, which creates an authority and certificates.

mod authority;
mod files;
mod gitignore;
mod names;
mod report;
mod role;

use std::{
    error::Error,
    fs,
    path::{Path, PathBuf},
};

use rpcnet::__config::Value;
use time::{Duration, OffsetDateTime};

use self::{
    authority::Authority,
    files::{NewFiles, Paths},
    names::Name,
    report::{AuthorityReport, CertificateReport, Report},
    role::Role,
};
use crate::output;

/// Create certificates for servers, clients and workers, and a certificate authority (CA) if there is none
///
/// NAMES are the DNS names, IP addresses or URIs of one certificate, separated by commas. No file is overwritten.
///
/// For a server or a worker, an address such as `wss://api.example:443/rpc` stands for its host, and `*.api.example` is
/// a wildcard. The prefix `URI:` keeps a URL whole. Write international names in Punycode.
///
/// The first run creates a CA that is valid for 10 years, or longer if `--days` is longer. Later runs use that CA. To
/// use your own CA, put it into the folder as `ca.pem` and `ca-key.pem`. Keys use ECDSA P-256, have mode 0600 on Unix,
/// and are listed in the folder's `.gitignore`. A run that fails leaves no file.
///
/// `NAME.toml` has the settings for mutual TLS in Rust. Python takes the PEM files as `ca_file`, `cert_file` and
/// `key_file`. Node takes their text as `ca`, `cert` and `key`.
///
/// To renew a certificate, delete the certificate and its key, and run the command again for only that certificate.
/// `NAME.toml` is kept.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("role").required(true).multiple(true), arg_required_else_help = true)]
#[command(after_help = "Examples:
  rpcnet cert --server api.example,10.0.0.7 --client ada
  rpcnet cert --client spiffe://prod/billing --name billing")]
pub(crate) struct Cert {
    /// Create a server's certificate, with the names or addresses by which clients connect
    #[arg(long, value_name = "NAMES", group = "role")]
    server: Option<String>,

    /// Create a client's certificate, with the name or URI by which servers know it
    #[arg(long, value_name = "NAMES", group = "role")]
    client: Option<String>,

    /// Create a certificate for a program that is both a server and a client
    #[arg(long, value_name = "NAMES", group = "role")]
    worker: Option<String>,

    /// Write NAME.pem, NAME-key.pem and NAME.toml [default: server, client or worker]
    #[arg(long, value_parser = files::parse_stem)]
    name: Option<String>,

    /// Folder for the files, and of the CA: ca.pem and ca-key.pem
    #[arg(long, value_name = "FOLDER", default_value = "certs")]
    #[arg(value_parser = |text: &str| Value::from_variable(text).path())]
    dir: PathBuf,

    /// Port on which the settings make a server or a worker listen [default: 7443]
    #[arg(long)]
    port: Option<u16>,

    /// Days until the certificates expire; at most until an existing CA expires
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
}

/// A certificate that the command line asks for.
struct Request<'a> {
    role: Role,
    names: Vec<Name>,
    /// The start of the file names.
    stem: &'a str,
    port: Option<u16>,
}

impl Cert {
    pub(crate) fn run(&self) -> Result<Report, Box<dyn Error>> {
        let requests = self.requests()?;
        let wanted_expiry = OffsetDateTime::now_utc() + Duration::days(self.days.into());
        let mut files = NewFiles::default();
        let paths = Paths::new(&self.dir, files::AUTHORITY);
        let is_new = !files::has_authority(&self.dir)?;
        let authority = if is_new {
            let (authority, pair) = Authority::create(wanted_expiry)?;
            files.add_pair(&paths, pair)?;
            authority
        } else {
            Authority::load(&paths)?
        };
        let expiry = wanted_expiry.min(authority.expiry());
        let issued = requests.iter().map(|request| request.issue(&authority, expiry, &self.dir, &mut files));
        let certificates = issued.collect::<Result<_, _>>()?;
        output::print_warnings(authority.warnings(wanted_expiry))?;
        output::print_warnings(requests.iter().filter_map(|request| request.role.warning(&request.names)))?;
        output::print_warnings(requests.iter().filter_map(|request| request.port_warning(&self.dir)))?;
        let written = files.write(&self.dir)?;
        let authority = AuthorityReport { paths, is_new, expires: authority.expiry().date().to_string() };
        Ok(Report { authority, certificates, written })
    }

    fn requests(&self) -> Result<Vec<Request<'_>>, String> {
        let mut requests = Vec::new();
        for (role, list) in [(Role::Server, &self.server), (Role::Client, &self.client), (Role::Worker, &self.worker)] {
            let Some(list) = list else { continue };
            let names = role.parse_names(list).map_err(|reason| format!("--{}: {reason}", role.name()))?;
            requests.push(Request { role, names, stem: self.name.as_deref().unwrap_or(role.name()), port: self.port });
        }
        if self.name.is_some() && requests.len() > 1 {
            return Err("--name is for one certificate: run the command once for each".to_owned());
        }
        Ok(requests)
    }
}

impl Request<'_> {
    /// Returns a warning if `--port` has no effect, or if another server on this machine has the default port.
    fn port_warning(&self, folder: &Path) -> Option<String> {
        let own = folder.join(format!("{}.toml", self.stem));
        if !self.role.serves() {
            return None;
        }
        if own.exists() {
            return self.port.map(|_| format!("`{}` exists, and keeps its port: edit its `bind_addr`", own.display()));
        }
        // Servers with other names may run on other hosts.
        if self.port.is_some() || !self.names.iter().all(Name::is_loopback) {
            return None;
        }
        let line = role::bind_line(&self.names, role::PORT);
        let files = fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path());
        let settings = files.filter(|path| path.extension().is_some_and(|extension| extension == "toml"));
        let other = settings.filter(|path| fs::read_to_string(path).is_ok_and(|text| text.contains(&line))).min()?;
        let (own, other) = (own.display(), other.display());
        Some(format!("`{own}` has the same port as `{other}`: to run both, edit its `bind_addr`, as --port would"))
    }

    /// Issues the certificate, and adds it to `files` with its key and settings.
    fn issue(
        &self,
        authority: &Authority,
        expiry: OffsetDateTime,
        folder: &Path,
        files: &mut NewFiles,
    ) -> Result<CertificateReport, Box<dyn Error>> {
        let paths = Paths::new(folder, self.stem);
        files.add_pair(&paths, authority.issue(self.role, &self.names, expiry)?)?;
        let settings = folder.join(format!("{}.toml", self.stem));
        // A renewed certificate keeps its settings, which the user may have edited.
        files.add_if_missing(&settings, self.role.settings(self.stem, &self.names, self.port.unwrap_or(role::PORT)));
        let names = self.names.iter().map(Name::to_string).collect();
        Ok(CertificateReport { role: self.role, names, expires: expiry.date().to_string(), paths, settings })
    }
}
