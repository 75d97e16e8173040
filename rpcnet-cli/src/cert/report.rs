//! The output of `rpcnet cert`: the files, and how to use them.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use serde::Serialize;

use super::{files::Paths, names::consists_of, role::Role};

#[derive(Serialize)]
pub(crate) struct Report {
    pub(super) authority: AuthorityReport,
    pub(super) certificates: Vec<CertificateReport>,
    pub(super) written: Vec<PathBuf>,
}

#[derive(Serialize)]
pub(super) struct AuthorityReport {
    pub(super) is_new: bool,
    pub(super) expires: String,
    #[serde(flatten)]
    pub(super) paths: Paths,
}

#[derive(Serialize)]
pub(super) struct CertificateReport {
    pub(super) role: Role,
    pub(super) names: Vec<String>,
    pub(super) expires: String,
    #[serde(flatten)]
    pub(super) paths: Paths,
    pub(super) settings: PathBuf,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let authority = &self.authority;
        let ca = quoted(&authority.paths.cert);
        let action = if authority.is_new { "Created a new" } else { "Used the existing" };
        writeln!(f, "{action} authority, valid until {}:", authority.expires)?;
        writeln!(f, "  {ca} (copy it to every host)")?;
        writeln!(f, "  {} (keep it off the servers: it can issue any name)", quoted(&authority.paths.key))?;
        for CertificateReport { role, names, expires, paths, settings } in &self.certificates {
            let cert = quoted(&paths.cert);
            let key = quoted(&paths.key);
            let note = if self.written.contains(settings) { "settings for mutual TLS" } else { "existing, unchanged" };
            writeln!(f, "\nCreated a {} certificate for {}, valid until {expires}:", role.name(), names.join(", "))?;
            writeln!(f, "  {cert}\n  {key} (private)\n  {} ({note})", quoted(settings))?;
            writeln!(f, "Start the {} with RPCNET_CONFIG={}", role.name(), quoted(settings))?;
            if role.calls() {
                writeln!(f, "Try it with: rpcnet probe HOST:PORT --ca {ca} --cert {cert} --key {key}")?;
            }
        }
        write!(f, "\nProjects from `rpcnet new` read RPCNET_CONFIG. Others need `from_env` or `with_cert_and_key`.")
    }
}

/// Returns a path as a word for a shell.
fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    if consists_of(&text, "/\\:.-_") { text } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
