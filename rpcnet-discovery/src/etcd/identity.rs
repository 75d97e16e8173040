//! The certificate and the key that identify this program to etcd.

use std::sync::Arc;

use parking_lot::Mutex;
use rpcnet::{
    __internal::input::{PemRole, read_pem},
    ConfigError, Pem,
};
use rustls::{
    SignatureScheme,
    client::ResolvesClientCert,
    crypto::aws_lc_rs,
    pki_types::{PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};

use super::{certificates, unusable};

/// The client certificate and its key. Their files are read again for each connection, because client certificates are
/// often replaced after some days or hours.
#[derive(Debug)]
pub(super) struct Identity {
    cert: Pem,
    key: Pem,
    /// The last valid certificate, which is used while the files are being replaced.
    last: Mutex<Arc<CertifiedKey>>,
}

impl Identity {
    pub(super) fn new(cert: Pem, key: Pem) -> Result<Self, ConfigError> {
        let last = Mutex::new(read(&cert, &key)?);
        Ok(Self { cert, key, last })
    }
}

impl ResolvesClientCert for Identity {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let current = read(&self.cert, &self.key);
        let mut last = self.last.lock();
        match current {
            Ok(current) => *last = current,
            Err(error) => tracing::warn!(%error, "cannot read the client certificate for etcd: using the previous one"),
        }
        Some(Arc::clone(&last))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn read(cert: &Pem, key: &Pem) -> Result<Arc<CertifiedKey>, ConfigError> {
    let cert = read_pem(cert, PemRole::Certificate)?;
    let key = read_pem(key, PemRole::PrivateKey)?;
    // The error of the parser may contain a line of the key.
    let private_key =
        PrivateKeyDer::from_pem_slice(&key.bytes).map_err(|_| unusable(&key, &"it contains no valid private key"))?;
    let identity = CertifiedKey::from_der(certificates(&cert)?, private_key, &aws_lc_rs::default_provider());
    identity.map(Arc::new).map_err(|error| unusable(&cert, &error))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::*;

    #[test]
    fn uses_the_new_certificate_after_its_files_are_replaced() {
        let files = TempDir::new().expect("space for a directory");
        let cert = files.path().join("cert.pem");
        let key = files.path().join("key.pem");
        let replace = || {
            let new = rcgen::generate_simple_self_signed(["client".to_owned()]).expect("random bytes");
            fs::write(&cert, new.cert.pem()).expect("space for a file");
            fs::write(&key, new.signing_key.serialize_pem()).expect("space for a file");
            new.cert.der().clone()
        };
        let first = replace();
        let identity = Identity::new(Pem::from(&cert), Pem::from(&key)).expect("valid files");
        let current = || identity.resolve(&[], &[]).expect("a certificate").cert[0].clone();
        assert_eq!(current(), first);
        let second = replace();
        assert_eq!(current(), second);
        fs::write(&key, "").expect("space for a file");
        assert_eq!(current(), second);
    }
}
