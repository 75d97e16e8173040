//! Creates or loads an authority, and issues certificates.

use std::{collections::HashSet, error::Error};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PublicKeyData, SanType,
};
use rpcnet::__internal::input::{PemRole, read_pem};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject};
use time::{Duration, OffsetDateTime};
use x509_parser::{
    certificate::X509Certificate, oid_registry::OID_X509_EXT_SUBJECT_KEY_IDENTIFIER, parse_x509_certificate,
};

use super::{
    files::{Paths, PemPair},
    names::Name,
    role::Role,
};

const AUTHORITY_LIFETIME: Duration = Duration::days(3650);
/// Certificates start this early, for hosts whose clock is behind.
const CLOCK_SKEW: Duration = Duration::hours(1);
/// The maximum length of a common name (RFC 5280, appendix A).
const COMMON_NAME_MAX: usize = 64;
const START_ANEW: &str = "create a new authority in another folder with --dir";

pub(super) struct Authority {
    certificate: CertificateDer<'static>,
    expiry: OffsetDateTime,
    /// Whether the certificate has the extensions that strict verifiers require.
    is_complete: bool,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Creates an authority that outlasts a certificate with this expiry.
    pub(super) fn create(expiry: OffsetDateTime) -> Result<(Self, PemPair), Box<dyn Error>> {
        let key = KeyPair::generate()?;
        // Distinct subjects tell two authorities apart while one replaces the other.
        let id = u32::from_be_bytes(key.der_bytes().last_chunk().copied().unwrap_or_default());
        let expiry = (expiry + Duration::DAY).max(OffsetDateTime::now_utc() + AUTHORITY_LIFETIME);
        let mut params = params(&format!("rpcnet authority {id:08x}"), expiry);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key)?;
        let pair = PemPair { certificate: certificate.pem(), key: key.serialize_pem() };
        Ok((Self::new(pair.certificate.as_bytes(), key)?, pair))
    }

    /// Loads an authority, which another tool may have created.
    pub(super) fn load(paths: &Paths) -> Result<Self, Box<dyn Error>> {
        let certificates = read_pem(&(&paths.cert).into(), PemRole::CaCertificate)?;
        let text = read_pem(&(&paths.key).into(), PemRole::PrivateKey)?;
        let key = PrivateKeyDer::from_pem_slice(&text.bytes).ok().and_then(|der| KeyPair::try_from(&der).ok());
        let key = key.ok_or_else(|| {
            format!("{} has no unencrypted ECDSA, Ed25519 or RSA key in PEM: restore or decrypt it", text.origin)
        })?;
        Self::new(&certificates.bytes, key)
            .map_err(|reason| format!("cannot use the authority in {}: {reason}", certificates.origin).into())
    }

    /// Selects the certificate of `key` from PEM text, which has several while an authority is replaced.
    fn new(pem: &[u8], key: KeyPair) -> Result<Self, String> {
        let all: Vec<_> = CertificateDer::pem_slice_iter(pem).map_while(Result::ok).collect();
        let parsed: Vec<_> = all.iter().filter_map(|der| Some((parse_x509_certificate(der).ok()?.1, der))).collect();
        if parsed.is_empty() {
            return Err(format!("it is not a PEM certificate; restore it, or {START_ANEW}"));
        }
        let matching = parsed.iter().filter(|(fields, _)| fields.public_key().raw == key.subject_public_key_info());
        let (fields, certificate) = matching
            .max_by_key(|(fields, _)| fields.validity().not_after)
            .ok_or_else(|| format!("`ca-key.pem` does not belong to it; restore its key, or {START_ANEW}"))?;
        check_usable(fields)?;
        // rcgen would keep only the last attribute of each kind, and so name another issuer.
        let mut kinds = HashSet::new();
        let has_distinct_attributes = fields.subject().iter_attributes().all(|part| kinds.insert(part.attr_type()));
        let issuer = Issuer::from_ca_cert_der(certificate, key).ok().filter(|_| has_distinct_attributes).ok_or(
            "its subject repeats an attribute or has an unusual encoding; issue with the tool that has created it",
        )?;
        Ok(Self {
            certificate: (*certificate).clone(),
            expiry: fields.validity().not_after.to_datetime(),
            is_complete: matches!(fields.key_usage(), Ok(Some(_)))
                && matches!(fields.get_extension_unique(&OID_X509_EXT_SUBJECT_KEY_IDENTIFIER), Ok(Some(_))),
            issuer,
        })
    }

    pub(super) fn expiry(&self) -> OffsetDateTime {
        self.expiry
    }

    /// Returns the ways in which this authority limits its certificates.
    pub(super) fn warnings(&self, wanted_expiry: OffsetDateTime) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.expiry() < wanted_expiry {
            warnings.push(format!("the certificates expire early, with their authority on {}", self.expiry().date()));
        }
        if !self.is_complete {
            warnings.push(format!(
                "Python 3.13 and later refuse an authority without keyUsage or subjectKeyIdentifier: {START_ANEW}"
            ));
        }
        warnings
    }

    pub(super) fn issue(&self, role: Role, names: &[Name], expiry: OffsetDateTime) -> Result<PemPair, Box<dyn Error>> {
        // The space keeps Node and OpenSSL from taking the common name for a host name.
        let first_name = names.first().map(Name::to_string).unwrap_or_default();
        let mut params = params(&format!("{} {first_name}", role.name()), expiry);
        params.subject_alt_names = names.iter().map(alt_name).collect::<Result<_, _>>()?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages.extend(role.serves().then_some(ExtendedKeyUsagePurpose::ServerAuth));
        params.extended_key_usages.extend(role.calls().then_some(ExtendedKeyUsagePurpose::ClientAuth));
        let key = KeyPair::generate()?;
        let certificate = params.signed_by(&key, &self.issuer)?;
        self.verify(certificate.der(), role).map_err(|error| {
            format!("the authority cannot issue the certificate of `{first_name}` ({error}): check its constraints")
        })?;
        Ok(PemPair { certificate: certificate.pem(), key: key.serialize_pem() })
    }

    /// Verifies a certificate as a peer would, because the authority of another tool may be limited to some names.
    fn verify(&self, certificate: &CertificateDer<'_>, role: Role) -> Result<(), webpki::Error> {
        let anchors = [webpki::anchor_from_trusted_cert(&self.certificate)?];
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms.all;
        let usage = if role.serves() { webpki::KeyUsage::server_auth() } else { webpki::KeyUsage::client_auth() };
        let parsed = webpki::EndEntityCert::try_from(certificate)?;
        parsed.verify_for_usage(algorithms, &anchors, &[], UnixTime::now(), usage, None, None).map(drop)
    }
}

fn check_usable(fields: &X509Certificate<'_>) -> Result<(), String> {
    let now = OffsetDateTime::now_utc();
    let (start, expiry) = (fields.validity().not_before.to_datetime(), fields.validity().not_after.to_datetime());
    let may_sign = fields.key_usage().is_ok_and(|usage| usage.is_none_or(|usage| usage.value.key_cert_sign()));
    if !(fields.is_ca() && may_sign) {
        Err(format!("it may not issue certificates, because it lacks `CA:TRUE` or `keyCertSign`; {START_ANEW}"))
    } else if expiry <= now {
        Err(format!("it expired on {}; check the clock, or {START_ANEW}", expiry.date()))
    } else if start > now {
        Err(format!("it is not valid before {start}; check the clock"))
    } else {
        Ok(())
    }
}

fn params(common_name: &str, expiry: OffsetDateTime) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, common_name.chars().take(COMMON_NAME_MAX).collect::<String>());
    params.not_before = OffsetDateTime::now_utc() - CLOCK_SKEW;
    params.not_after = expiry;
    params
}

fn alt_name(name: &Name) -> Result<SanType, rcgen::Error> {
    Ok(match name {
        Name::Dns(name) => SanType::DnsName(name.as_str().try_into()?),
        Name::Ip(ip) => SanType::IpAddress(*ip),
        Name::Uri(uri) => SanType::URI(uri.as_str().try_into()?),
    })
}
