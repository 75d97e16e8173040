//! Issues the certificates of the demo. In production, a tool such as cert-manager or step-ca does this.

use std::{
    fs,
    path::{Path, PathBuf},
};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

/// A certificate authority (CA).
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    /// Creates a CA.
    pub fn new(name: &str) -> anyhow::Result<Self> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        Ok(Self(CertifiedIssuer::self_signed(params, KeyPair::generate()?)?))
    }

    /// Issues a new certificate for each program, and writes it to `folder` with its key.
    pub fn issue(&self, folder: &Path) -> anyhow::Result<()> {
        for name in ["gateway.shop", "catalogue.shop", "orders.shop"] {
            let key = KeyPair::generate()?;
            let certificate = CertificateParams::new([name.to_owned()])?.signed_by(&key, &self.0)?;
            replace(folder.join(name).with_extension("pem"), certificate.pem() + &key.serialize_pem())?;
        }
        Ok(())
    }
}

/// Writes the certificates of `authorities` to `folder`, so that all programs trust these CAs.
pub fn trust(folder: &Path, authorities: &[&Authority]) -> anyhow::Result<()> {
    replace(folder.join("ca.pem"), authorities.iter().map(|authority| authority.0.pem()).collect())
}

/// Replaces a file atomically, so that no program reads a partially written file.
fn replace(path: PathBuf, text: String) -> anyhow::Result<()> {
    let new = path.with_extension("new");
    fs::write(&new, text)?;
    Ok(fs::rename(new, path)?)
}
