//! Tests of `rpcnet cert`. `testing/certificates` checks its files with other TLS libraries.

use std::{collections::BTreeMap, error::Error, fs, path::PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, DnValue, GeneralSubtree, IsCa, KeyPair, KeyUsagePurpose,
    NameConstraints, date_time_ymd,
};
use rpcnet::{ClientConfig, Server, ServerConfig};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::{TestResult, check, released, run};

type Fallible<T> = Result<T, Box<dyn Error>>;

/// The parent of a folder `certs`.
struct Folder(TempDir);

impl Folder {
    fn new() -> Fallible<Self> {
        Ok(Self(TempDir::new()?))
    }

    /// Returns a folder with the authority of another tool.
    fn with_authority(change: impl FnOnce(&mut CertificateParams)) -> Fallible<Self> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CountryName, DnValue::PrintableString("CH".try_into()?));
        change(&mut params);
        let key = KeyPair::generate()?;
        let folder = Self::new()?;
        fs::create_dir(folder.path(""))?;
        fs::write(folder.path("ca.pem"), params.self_signed(&key)?.pem())?;
        fs::write(folder.path("ca-key.pem"), key.serialize_pem())?;
        Ok(folder)
    }

    fn path(&self, file: &str) -> String {
        self.0.path().join("certs").join(file).display().to_string()
    }

    fn cert(&self, args: &[&str]) -> Fallible<String> {
        let (code, text) = run(&[&["cert", "--dir", &self.path("")], args].concat())?;
        assert_eq!(code, Some(0), "{args:?}: {text}");
        Ok(text)
    }

    /// Checks that the command fails with a message, and changes nothing.
    fn refuses(&self, args: &[&str], expected: &str) -> TestResult {
        let before = self.content();
        let (code, text) = run(&[&["cert", "--dir", &self.path("")], args].concat())?;
        assert!(matches!(code, Some(1 | 2)) && text.contains(expected), "{args:?}: {text}");
        assert!(!text.contains("hunter2"), "{text}");
        assert_eq!(self.content(), before, "{args:?}");
        Ok(())
    }

    fn content(&self) -> Option<BTreeMap<PathBuf, Option<String>>> {
        let entries = fs::read_dir(self.path("")).ok()?.flatten();
        Some(entries.map(|entry| (entry.path(), fs::read_to_string(entry.path()).ok())).collect())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_of_separate_runs_authenticate_each_other() -> TestResult {
    let folder = Folder::new()?;
    folder.cert(&["--server", "127.0.0.1", "--client", "ada"])?;
    folder.cert(&["--worker", "127.0.0.1,spiffe://prod/worker"])?;
    folder.cert(&["--client", "bob", "--name", "bob"])?;
    let ca = folder.path("ca.pem");
    for settings in ["server.toml", "worker.toml"] {
        let config = ServerConfig::from_file(folder.path(settings))?.with_bind_addr("127.0.0.1:0");
        let config = config.with_allowed_clients(["ada", "spiffe://prod/*"]).build()?;
        let server = Server::builder(config).health("1").start().await?;
        let addr = server.local_addr().to_string();
        for (name, code) in [("client", 0), ("worker", 0), ("bob", 1)] {
            ClientConfig::from_file(folder.path(&format!("{name}.toml")))?.build()?;
            let cert = folder.path(&format!("{name}.pem"));
            let key = folder.path(&format!("{name}-key.pem"));
            check(&["probe", &addr, "--timeout", "1m", "--ca", &ca, "--cert", &cert, "--key", &key], code, "")?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn released_files_work_with_a_new_certificate_of_their_authority() -> TestResult {
    let folder = Folder::new()?;
    fs::create_dir(folder.path(""))?;
    for file in ["ca.pem", "ca-key.pem"] {
        fs::copy(released(&format!("2a1e2e93/certs/{file}")), folder.path(file))?;
    }
    folder.cert(&["--client", "bob"])?;
    let config =
        ServerConfig::from_file(released("2a1e2e93/certs/server.toml"))?.with_bind_addr("127.0.0.1:0").build()?;
    let server = Server::builder(config).register("echo", |message| async { Ok(message) }).start().await?;
    for settings in [released("2a1e2e93/certs/client.toml"), folder.path("client.toml")] {
        let client = rpcnet::Client::connect(server.local_addr(), ClientConfig::from_file(settings)?.build()?).await?;
        assert_eq!(client.call("echo", "hello").await?, "hello");
    }
    Ok(())
}

#[test]
fn certificates_are_limited_to_their_role() -> TestResult {
    let folder = Folder::new()?;
    folder.cert(&["--server", "localhost", "--client", "ada"])?;
    let server = ServerConfig::builder().with_cert_and_key(folder.path("client.pem"), folder.path("client-key.pem"));
    assert!(server.build().is_err_and(|error| error.to_string().contains("rpcnet cert --server")));
    let client = ClientConfig::builder().with_ca_cert(folder.path("ca.pem"));
    let client = client.with_cert_and_key(folder.path("server.pem"), folder.path("server-key.pem"));
    assert!(client.build().is_err_and(|error| error.to_string().contains("rpcnet cert --client")));
    Ok(())
}

#[test]
fn names_are_normalized() -> TestResult {
    let names = [
        ("API.Example.,api.example", "api.example"),
        ("a.example:7443", "a.example"),
        ("WSS://b.example:443/rpc?token=1", "b.example"),
        ("*.c.example", "*.c.example"),
        ("DNS:my_service", "my_service"),
        ("tcp://10.0.0.7:7443", "10.0.0.7"),
        ("IP:::1", "::1"),
        ("[2001:DB8::1]:7443", "2001:db8::1"),
        ("[2001:db8::2]", "2001:db8::2"),
        ("2001:db8::3", "2001:db8::3"),
        ("SPIFFE://Prod/Ledger/", "spiffe://prod/Ledger"),
    ];
    let typed = names.map(|(typed, _)| typed).join(", ");
    let text = Folder::new()?.cert(&["--server", &typed, "--client", "URI:https://a.example/ada,urn:shop:1"])?;
    let report: Value = serde_json::from_str(&text)?;
    assert_eq!(report["certificates"][0]["names"], json!(names.map(|(_, clean)| clean)));
    assert_eq!(report["certificates"][1]["names"], json!(["https://a.example/ada", "urn:shop:1"]));
    Ok(())
}

#[test]
fn invalid_names_are_refused_with_their_cause() -> TestResult {
    let folder = Folder::new()?;
    for (option, value, expected) in [
        ("--server", "", "empty"),
        ("--server", "0.0.0.0:7443", "only for listening"),
        ("--server", "bücher.example", "Punycode"),
        ("--server", "../a", "path separator"),
        ("--server", "*.example", "wildcard"),
        ("--server", "a*.b.example", "wildcard"),
        ("--server", "a b", "commas"),
        ("--server", "a:99999", "invalid port"),
        ("--server", "10.0.0.256", "neither an IP address"),
        ("--server", "https://ada:hunter2@a.example", "password"),
        ("--server", "unix:///run/a.sock", "Unix sockets"),
        ("--server", "urn:shop:1", "add a DNS name"),
        ("--client", "10.0.0.8", "do not know a client by"),
        ("--client", "https://a.example/ada", "not an address"),
        ("--client", "spiffe://prod", "not a SPIFFE ID"),
        ("--client", "spiffe://prod/*", "wildcard"),
        ("--client", "spiffe://prod/a,spiffe://prod/b", "second URI"),
        ("--name", "../a", "path separator"),
        ("--name", "CA", "reserved"),
        ("--days", "0", "--days"),
    ] {
        folder.refuses(&["--worker", "valid", option, value], expected)?;
    }
    folder.refuses(&["--server", "a", "--client", "b", "--name", "c"], "one certificate")
}

#[test]
fn nothing_is_overwritten() -> TestResult {
    let folder = Folder::new()?;
    folder.cert(&["--client", "ada"])?;
    fs::write(folder.path("client.toml"), "# edited")?;
    for file in ["client.pem", "client-key.pem"] {
        folder.refuses(&["--server", "a", "--client", "ada"], &format!("{file}` already exists"))?;
        fs::remove_file(folder.path(file))?;
    }
    let text = folder.cert(&["--client", "ada", "--format", "text"])?;
    for expected in ["Used the existing authority", "client-key.pem", "unchanged", "RPCNET_CONFIG="] {
        assert!(text.contains(expected), "{text}");
    }
    assert_eq!(fs::read_to_string(folder.path("client.toml"))?, "# edited");
    Ok(())
}

#[test]
fn git_ignores_the_keys_whatever_the_folder_contains() -> TestResult {
    for (before, after) in [
        (None, "*-key.pem\n"),
        (Some("*.csr"), "*.csr\n*-key.pem\n"),
        (Some("*.csr\r\n"), "*.csr\r\n*-key.pem\r\n"),
        (Some("*-key.pem\r\n*.csr"), "*-key.pem\r\n*.csr"),
        (Some("# *-key.pem\n"), "# *-key.pem\n*-key.pem\n"),
        (Some("*-key.pem\n!*.pem\n"), "*-key.pem\n!*.pem\n*-key.pem\n"),
    ] {
        let folder = Folder::with_authority(|_| {})?;
        if let Some(text) = before {
            fs::write(folder.path(".gitignore"), text)?;
        }
        for name in ["ada", "bob.v2"] {
            folder.cert(&["--client", "ada", "--name", name])?;
            assert_eq!(fs::read_to_string(folder.path(".gitignore"))?, after);
        }
    }
    Ok(())
}

#[test]
fn a_failed_write_leaves_nothing() -> TestResult {
    // The authority and the certificate are written, but the key's file name exceeds 255 bytes.
    Folder::new()?.refuses(&["--client", "ada", "--name", &"a".repeat(250)], "cannot write")
}

#[cfg(unix)]
#[test]
fn keys_are_private_and_never_written_through_links() -> TestResult {
    use std::os::unix::fs::{PermissionsExt, symlink};

    let folder = Folder::new()?;
    folder.cert(&["--client", "ada"])?;
    for key in ["ca-key.pem", "client-key.pem"] {
        assert_eq!(fs::metadata(folder.path(key))?.permissions().mode() & 0o777, 0o600);
    }
    assert_eq!(fs::read_to_string(folder.path(".gitignore"))?, "*-key.pem\n");
    symlink("elsewhere", folder.path("server-key.pem"))?;
    folder.refuses(&["--server", "a"], "already exists")
}

#[test]
fn a_mismatched_damaged_or_missing_authority_is_refused() -> TestResult {
    let folder = Folder::new()?;
    let refuses = |expected| folder.refuses(&["--server", "a"], expected);
    folder.cert(&["--client", "ada"])?;
    fs::copy(folder.path("client-key.pem"), folder.path("ca-key.pem"))?;
    refuses("does not belong")?;
    fs::copy(folder.path("client.pem"), folder.path("ca.pem"))?;
    refuses("may not issue")?;
    fs::write(folder.path("ca.pem"), "")?;
    refuses("not a PEM certificate")?;
    fs::write(folder.path("ca-key.pem"), "hunter2")?;
    refuses("no unencrypted")?;
    fs::remove_file(folder.path("ca-key.pem"))?;
    refuses("ca-key.pem` is missing")?;
    fs::remove_file(folder.path("ca.pem"))?;
    refuses("ca.pem` is missing")
}

#[test]
fn the_limits_of_an_authority_apply() -> TestResult {
    let args = ["--server", "a.example"];
    Folder::with_authority(|ca| ca.not_after = date_time_ymd(2020, 1, 2))?.refuses(&args, "expired on 2020-01-02")?;
    Folder::with_authority(|ca| ca.not_before = date_time_ymd(3000, 1, 2))?.refuses(&args, "not valid before")?;
    Folder::with_authority(|ca| ca.key_usages = vec![KeyUsagePurpose::CrlSign])?.refuses(&args, "may not issue")?;
    let permitted_subtrees = vec![GeneralSubtree::DnsName("b.example".into())];
    let constraints = NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() };
    Folder::with_authority(|ca| ca.name_constraints = Some(constraints))?.refuses(&args, "constraints")?;

    let folder = Folder::with_authority(|ca| ca.not_after = date_time_ymd(2150, 1, 2))?;
    let text = folder.cert(&["--server", "a", "--days", "60000", "--format", "text"])?;
    for expected in ["for a, valid until 2150-01-02", "expire early", "without keyUsage"] {
        assert!(text.contains(expected), "{text}");
    }
    Ok(())
}

#[test]
fn the_key_selects_one_of_several_authorities() -> TestResult {
    let folder = Folder::with_authority(|_| {})?;
    let old = Folder::with_authority(|ca| ca.not_after = date_time_ymd(2020, 1, 2))?;
    fs::write(folder.path("ca.pem"), [fs::read(old.path("ca.pem"))?, fs::read(folder.path("ca.pem"))?].concat())?;
    folder.cert(&["--client", "ada"]).map(drop)
}

#[test]
fn second_server_gets_its_own_port_or_a_warning() -> TestResult {
    let folder = Folder::new()?;
    assert!(!folder.cert(&["--server", "localhost", "--name", "stock"])?.contains("warning"));
    assert!(!folder.cert(&["--worker", "localhost", "--name", "shop", "--port", "7444"])?.contains("warning"));
    assert!(fs::read_to_string(folder.path("shop.toml"))?.contains(r#"bind_addr = "127.0.0.1:7444""#));
    assert!(folder.cert(&["--server", "localhost", "--name", "mail"])?.contains("has the same port as"));
    Ok(())
}
