use std::fs;
use std::path::PathBuf;

use super::*;
use crate::ServerConfig;
use crate::config::testing::{self, Authority, CertifiedKey, self_signed};

/// Checks that the identity is rejected with a message that contains all `parts`.
fn check(certificate: impl Into<Pem>, key: impl Into<Pem>, parts: &[&str]) {
    let message = Identity::from_pem(certificate, key).expect_err("accepted").to_string();
    for part in parts {
        assert!(message.contains(part), "no {part:?} in: {message}");
    }
}

fn good() -> CertifiedKey {
    self_signed(&testing::localhost())
}

/// A file that is deleted when this value is dropped.
struct TemporaryFile(PathBuf);

impl TemporaryFile {
    fn new(test: &str, contents: impl AsRef<[u8]>) -> Self {
        let path = std::env::temp_dir().join(format!("rpcnet-identity-{}-{test}.pem", std::process::id()));
        fs::write(&path, contents).expect("written");
        Self(path)
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

#[test]
fn reads_an_identity_from_files_text_and_bytes() {
    let CertifiedKey { certificate, key } = good();
    let file = TemporaryFile::new("both", format!("{key}{certificate}"));
    for identity in [
        Identity::from_pem(certificate.as_str(), key.as_str()),
        Identity::from_pem(certificate.as_bytes(), key.clone().into_bytes()),
        Identity::from_pem(file.0.as_path(), file.0.clone()),
        Identity::from_pem(file.0.to_str().expect("plain"), key),
    ] {
        let pem = identity.expect("valid").certificate_pem();
        assert_eq!(pem.lines().collect::<Vec<_>>(), certificate.lines().collect::<Vec<_>>());
    }
}

#[test]
fn certificate_pem_does_not_contain_the_key_of_a_combined_file() {
    let CertifiedKey { certificate, key } = good();
    let both = format!("{certificate}{key}{certificate}");
    let identity = Identity::from_pem(both.as_str(), both.as_str()).expect("valid");
    assert!(!identity.certificate_pem().contains("KEY"));
    assert_eq!(identity.certificate_pem().matches("BEGIN").count(), 2);
}

#[test]
fn debug_shows_the_names_but_not_the_key() {
    let identity = Identity::self_signed(["localhost", "127.0.0.1", "::1"]).expect("made");
    assert_eq!(
        format!("{identity:?}"),
        "Identity(KeyPair { origin: \"the PEM given as bytes\", certificate: \"for `localhost`, `127.0.0.1`, `::1`; \
         self-signed\", .. })"
    );
    let config = ServerConfig::builder().with_identity(identity).build().expect("valid");
    assert!(!format!("{config:?}").to_lowercase().contains("private"));
}

#[test]
fn an_error_names_a_missing_file() {
    check(
        "nowhere/server.pem",
        good().key,
        &["cannot read the certificate file `nowhere/server.pem`", "relative to the working directory"],
    );
    check(good().certificate, "nowhere/key.pem", &["cannot read the private key file `nowhere/key.pem`"]);
}

#[test]
fn der_and_empty_files_are_refused_with_a_suggestion() {
    let text = TemporaryFile::new("text", "hello");
    let path = text.0.display().to_string();
    check(&text.0, good().key, &[&format!("`{path}` is not a PEM certificate"), "-----BEGIN"]);
    check(Vec::new(), good().key, &["the PEM given as bytes is not a PEM certificate: it is empty"]);
    check(vec![0x30, 0x82, 1, 2], good().key, &["looks like DER", "openssl x509"]);
    check(good().certificate, vec![0x30, 0x81, 1, 2], &["looks like DER", "openssl pkey"]);
}

#[test]
fn a_damaged_pem_section_is_refused() {
    check(good().certificate.replace("-----END", "-----EMD"), good().key, &["not a PEM certificate", "damaged"]);
    check(good().certificate.replacen("MII", "!!!", 1), good().key, &["not a PEM certificate", "damaged"]);
    let not_der = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    check(not_der, good().key, &["the certificate in the PEM given as bytes cannot be used"]);
}

#[test]
fn swapped_certificate_and_key_are_detected() {
    let CertifiedKey { certificate, key } = good();
    check(key.as_str(), certificate.as_str(), &["contains no certificate", "are certificate and key swapped?"]);
    check(certificate.as_str(), certificate.as_str(), &["contains no private key", "are certificate and key swapped?"]);
}

#[test]
fn an_encrypted_key_is_refused_with_a_suggestion() {
    let pkcs8 = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n";
    check(good().certificate, pkcs8, &["is encrypted", "openssl pkey -in"]);
    let older = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nAAAA\n-----END RSA PRIVATE KEY-----\n";
    check(good().certificate, older, &["is encrypted", "openssl pkey -in"]);
}

#[test]
fn an_unusable_key_is_refused() {
    let damaged = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
    check(good().certificate, damaged, &["the private key in the PEM given as bytes cannot be used", "ECDSA"]);
    let CertifiedKey { certificate, key } = good();
    check(certificate, format!("{key}{}", good().key), &["several private keys"]);
}

#[test]
fn a_key_of_another_certificate_is_refused() {
    let certificate = TemporaryFile::new("certificate", good().certificate);
    let key = TemporaryFile::new("key", good().key);
    let parts = [certificate.0.display().to_string(), key.0.display().to_string()];
    check(&certificate.0, &key.0, &["does not belong to", &parts[0], &parts[1]]);
}

#[test]
fn an_expired_certificate_is_refused_with_its_date() {
    let CertifiedKey { certificate, key } = self_signed(&testing::expired());
    let file = TemporaryFile::new("expired", certificate);
    let path = format!("`{}`", file.0.display());
    check(&file.0, key, &[&path, "expired on 2020-02-29T00:00:00Z", "renew it"]);
}

#[test]
fn a_certificate_that_is_not_yet_valid_is_refused_with_its_date() {
    let CertifiedKey { certificate, key } = self_signed(&testing::not_yet_valid());
    check(certificate, key, &["not valid before 3000-01-01T00:00:00Z", "clock"]);
}

#[test]
fn an_expired_issuer_in_the_chain_is_accepted_with_a_warning() {
    for (params, reason) in [
        (testing::expired(), "expired on 2020-02-29T00:00:00Z"),
        (testing::not_yet_valid(), "is not valid before 3000-01-01T00:00:00Z"),
    ] {
        let CertifiedKey { certificate, key } = good();
        let mut issuer = params;
        issuer.distinguished_name.push(rcgen::DnType::CommonName, "old root");
        let file = TemporaryFile::new("chain", format!("{certificate}{}", self_signed(&issuer).certificate));
        let log = Log::default();
        // With a single subscriber, `tracing` lets the first thread that reaches a call site disable it for all.
        let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
        let identity = tracing::subscriber::with_default(log.clone(), || Identity::from_pem(file.0.as_path(), key));
        identity.expect("clients may not need the issuer");
        let message = log.0.lock().join("\n");
        for part in [reason, "number 2", "`old root`", &file.0.display().to_string()] {
            assert!(message.contains(part), "{part}: {message}");
        }
    }
}

#[test]
fn pkcs12_is_recognized_in_each_role() {
    let file = crate::sys::certificate_file("server.p12");
    let advice = ["is PKCS #12", "`openssl pkcs12 -in FILE -nodes"];
    check(&file, good().key, &advice);
    check(good().certificate, fs::read(&file).expect("readable"), &advice);
    // Java and Windows can write an indefinite length, and large files have a length of three bytes.
    check(b"\x30\x80\x02\x01\x03\x30\x80", good().key, &advice);
    check(b"\x30\x83\x01\x00\x00\x02\x01\x03\x30\x83", good().key, &advice);
    let message = crate::ClientConfig::builder().with_ca_cert(file).build().expect_err("no PEM").to_string();
    assert!(message.contains("`openssl pkcs12 -in FILE -nokeys"), "{message}");
}

#[test]
fn an_expired_ca_causes_a_warning_except_in_a_public_bundle() {
    const PUBLIC_CAS: usize = 140;
    let expired = self_signed(&testing::expired()).certificate;
    for (valid, is_warned) in [(1, true), (PUBLIC_CAS, false)] {
        let config = crate::ClientConfig::builder().with_ca_cert(good().certificate.repeat(valid) + &expired);
        let log = Log::default();
        let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
        tracing::subscriber::with_default(log.clone(), || config.build()).expect("the others are valid");
        assert_eq!(log.0.lock().join("\n").contains("renew it"), is_warned);
    }
}

#[test]
fn a_damaged_issuer_in_the_chain_is_refused() {
    let CertifiedKey { certificate, key } = good();
    let chain = format!("{certificate}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    check(chain, key, &["(number 2 of the chain) cannot be used"]);
}

/// Collects the messages of warnings.
#[derive(Clone, Default)]
struct Log(std::sync::Arc<parking_lot::Mutex<Vec<String>>>);

impl tracing::Subscriber for Log {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() == tracing::Level::WARN
    }

    fn new_span(&self, _: &tracing::span::Attributes<'_>) -> tracing::span::Id {
        tracing::span::Id::from_u64(1)
    }

    fn record(&self, _: &tracing::span::Id, _: &tracing::span::Record<'_>) {}

    fn record_follows_from(&self, _: &tracing::span::Id, _: &tracing::span::Id) {}

    fn event(&self, event: &tracing::Event<'_>) {
        event.record(&mut |_: &tracing::field::Field, value: &dyn std::fmt::Debug| {
            self.0.lock().push(format!("{value:?}"));
        });
    }

    fn enter(&self, _: &tracing::span::Id) {}

    fn exit(&self, _: &tracing::span::Id) {}
}

#[test]
fn a_client_certificate_is_refused_for_a_server() {
    let CertifiedKey { certificate, key } = self_signed(&testing::for_clients_only());
    let identity = Identity::from_pem(certificate, key).expect("fit for a client");
    let message = ServerConfig::builder().with_identity(identity).build().expect_err("not for servers").to_string();
    assert!(message.contains("serverAuth"), "{message}");
}

#[test]
fn a_server_certificate_without_names_is_refused() {
    let CertifiedKey { certificate, key } = self_signed(&rcgen::CertificateParams::default());
    let identity = Identity::from_pem(certificate, key).expect("fit for a client");
    let message = ServerConfig::builder().with_identity(identity).build().expect_err("no names").to_string();
    assert!(message.contains("subjectAltName"), "{message}");
}

#[test]
fn an_identity_contains_the_whole_certificate_chain() {
    let authority = Authority::new("Example CA");
    let CertifiedKey { certificate, key } = authority.issue(&testing::localhost());
    let identity = Identity::from_pem(format!("{certificate}{}", authority.certificate()), key).expect("valid");
    assert!(format!("{identity:?}").contains("issued by `Example CA`"));
    assert_eq!(identity.certificate_pem().matches("BEGIN CERTIFICATE").count(), 2);
}

#[test]
fn a_self_signed_identity_needs_valid_names() {
    let none: [&str; 0] = [];
    let message = Identity::self_signed(none).expect_err("no name").to_string();
    assert!(message.contains("no name was given"), "{message}");
    let message = Identity::self_signed(["bücher.example"]).expect_err("not ASCII").to_string();
    assert!(message.contains("cannot generate a self-signed identity"), "{message}");
}
