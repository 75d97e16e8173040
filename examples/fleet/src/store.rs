//! The state that the replicas share. In production, this is a database and a certificate authority (CA).

use std::collections::{HashMap, HashSet};

use parking_lot::Mutex;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, PublicKeyData, SubjectPublicKeyInfo,
};
use rpcnet::{HandlerError, Identity};

use crate::api::{CONTROL, OPERATOR};

pub struct Store {
    ca: CertifiedIssuer<'static, KeyPair>,
    /// The agent's name for each unused token.
    invitations: Mutex<HashMap<String, String>>,
    /// The names that have been given out. A name is never reused, because the old certificate would be valid again.
    used_names: Mutex<HashSet<String>>,
    enrolled: Mutex<HashSet<String>>,
}

impl Store {
    pub fn new() -> anyhow::Result<Self> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "fleet");
        Ok(Self {
            ca: CertifiedIssuer::self_signed(params, KeyPair::generate()?)?,
            invitations: Mutex::default(),
            used_names: Mutex::new([CONTROL, OPERATOR].map(String::from).into()),
            enrolled: Mutex::default(),
        })
    }

    /// Returns the certificate of the CA, which all programs trust.
    pub fn ca_cert(&self) -> String {
        self.ca.pem()
    }

    /// Creates a key and a certificate for a replica or the operator.
    pub fn identity(&self, name: &str) -> anyhow::Result<Identity> {
        let key = KeyPair::generate()?;
        Ok(Identity::from_pem(self.certify(name, &key)?, key.serialize_pem())?)
    }

    pub fn invite(&self, name: String) -> Result<String, HandlerError> {
        if !self.used_names.lock().insert(name.clone()) {
            return Err(HandlerError::conflict(format!("the name `{name}` is taken")));
        }
        let token = format!("{:032x}", rand::random::<u128>());
        self.invitations.lock().insert(token.clone(), name);
        Ok(token)
    }

    pub fn enrol(&self, token: &str, public_key: &str) -> Result<String, HandlerError> {
        let key =
            SubjectPublicKeyInfo::from_pem(public_key).map_err(|_| HandlerError::invalid("invalid public key"))?;
        let name =
            self.invitations.lock().remove(token).ok_or_else(|| HandlerError::denied("unknown or used token"))?;
        let certificate = self.certify(&name, &key)?;
        self.enrolled.lock().insert(name);
        Ok(certificate)
    }

    pub fn is_enrolled(&self, name: &str) -> bool {
        self.enrolled.lock().contains(name)
    }

    pub fn revoke(&self, name: &str) {
        self.invitations.lock().retain(|_, invited| invited != name);
        self.enrolled.lock().remove(name);
    }

    fn certify(&self, name: &str, key: &impl PublicKeyData) -> Result<String, rcgen::Error> {
        Ok(CertificateParams::new([name.to_owned()])?.signed_by(key, &self.ca)?.pem())
    }
}
