//! Generates certificates for tests.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, date_time_ymd,
};

/// A certificate and its key, as PEM.
pub(crate) struct CertifiedKey {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

/// A certificate authority.
pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let key = KeyPair::generate().expect("a key");
        Self(CertifiedIssuer::self_signed(authority(name), key).expect("an authority"))
    }

    /// Creates an authority whose certificate is issued by this one.
    pub(crate) fn subordinate(&self, name: &str) -> Self {
        let key = KeyPair::generate().expect("a key");
        Self(CertifiedIssuer::signed_by(authority(name), key, &self.0).expect("an authority"))
    }

    pub(crate) fn certificate(&self) -> String {
        self.0.pem()
    }

    pub(crate) fn issue(&self, params: &CertificateParams) -> CertifiedKey {
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.0).expect("a certificate").pem();
        CertifiedKey { certificate, key: key.serialize_pem() }
    }
}

fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

pub(crate) fn self_signed(params: &CertificateParams) -> CertifiedKey {
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate").pem();
    CertifiedKey { certificate, key: key.serialize_pem() }
}

pub(crate) fn localhost() -> CertificateParams {
    CertificateParams::new(["localhost".to_owned(), "127.0.0.1".to_owned()]).expect("names")
}

/// Returns the parameters of a certificate that expired on 2020-02-29.
pub(crate) fn expired() -> CertificateParams {
    let mut params = localhost();
    params.not_before = date_time_ymd(2019, 1, 1);
    params.not_after = date_time_ymd(2020, 2, 29);
    params
}

/// Returns the parameters of a certificate that expires on 2100-01-01.
pub(crate) fn until_2100() -> CertificateParams {
    let mut params = localhost();
    params.not_after = date_time_ymd(2100, 1, 1);
    params
}

/// Returns the parameters of a certificate that is not valid before 3000-01-01.
pub(crate) fn not_yet_valid() -> CertificateParams {
    let mut params = localhost();
    params.not_before = date_time_ymd(3000, 1, 1);
    params.not_after = date_time_ymd(3001, 1, 1);
    params
}

pub(crate) fn for_clients_only() -> CertificateParams {
    let mut params = localhost();
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params
}

/// Returns the parameters of a certificate that is marked as a certificate authority, like the certificates that
/// `openssl req -x509` creates.
pub(crate) fn marked_as_authority() -> CertificateParams {
    let mut params = localhost();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}
