//! Runs `rpcnet probe` against servers.

use std::{error::Error, path::Path};

use rpcnet::{Client, ClientConfig, Server, ServerConfig, ServerConfigBuilder};
use tempfile::TempDir;

use crate::common::{self, TestResult};

async fn start(config: ServerConfigBuilder) -> Result<Server, Box<dyn Error>> {
    Ok(Server::builder(config.build()?).health("1.2.3").start().await?)
}

/// Runs a probe, and checks its exit code and a part of its output.
fn check(args: &[&str], code: i32, expected: &str) -> TestResult {
    common::check(&[&["probe"], args].concat(), code, expected)
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_whether_a_server_is_alive_and_ready() -> TestResult {
    let server = start(ServerConfig::development()).await?;
    let addr = server.local_addr().to_string();
    check(&[&addr], 0, r#"{"status":"alive","version":"1.2.3","uptime_seconds":"#)?;
    check(&[&addr, "--format", "text"], 0, "alive: version 1.2.3, up for ")?;
    check(&[&addr, "--ready"], 0, r#"{"status":"ready","calls_in_flight":"#)?;

    server.add_readiness_check("database", || Err("not connected".into()));
    let reason = "a check has failed: see the log of the server";
    let reasons = format!(r#"{{"status":"not_ready","reasons":[{{"component":"checks","reason":"{reason}"}}]}}"#);
    check(&[&addr, "--ready"], 1, &reasons)?;
    check(&[&addr, "--ready", "--format", "text"], 1, &format!("not ready\n  checks: {reason}\n"))?;
    check(&[&addr], 0, "alive")
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn reaches_a_server_with_each_scheme() -> TestResult {
    let folder = tempfile::tempdir()?;
    let socket = folder.path().join("my server");
    let config = ServerConfig::development().with_tcp_fallback(true).with_unix_socket(&socket);
    let server = start(config.with_plaintext_websocket("127.0.0.1:0")).await?;
    let (addr, plaintext) = (server.local_addr(), server.plaintext_websocket_addr().ok_or("no listener")?);
    for target in [
        format!("tcp://{addr}"),
        format!("wss://{addr}/rpc"),
        format!("ws://{plaintext}"),
        format!("unix:{}", socket.display()),
    ] {
        check(&[&target], 0, "alive")?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn websocket_options_reach_the_handshake() -> TestResult {
    let server = start(ServerConfig::without_tls().with_plaintext_websocket("127.0.0.1:0")).await?;
    let addr = server.plaintext_websocket_addr().ok_or("no listener")?.to_string();
    let url = format!("ws://{addr}");
    check(&[&url, "--websocket-proxy", "none", "--websocket-tls12"], 0, "alive")?;
    check(&[&url, "--websocket-headers", "origin=https://app.example"], 1, "403 Forbidden")?;
    // The server opens no tunnels.
    check(&[&url, "--websocket-proxy", &addr], 1, "the tunnel failed with HTTP status 400")
}

#[tokio::test(flavor = "multi_thread")]
async fn proxy_is_read_from_the_environment() -> TestResult {
    // This server stands in for a proxy that opens no tunnels.
    let proxy = start(ServerConfig::without_tls().with_plaintext_websocket("127.0.0.1:0")).await?;
    let addr = proxy.plaintext_websocket_addr().ok_or("no listener")?;
    let variables = [("HTTPS_PROXY", &*format!("http://{addr}")), ("NO_PROXY", "other.example")];
    // The variables do not apply to 127.0.0.1.
    let (code, text) = common::run_with_env(&["probe", &format!("wss://127.0.0.2:{}", addr.port())], &variables)?;
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("(from `HTTPS_PROXY`): the tunnel failed with HTTP status 400"), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_server_is_alive() -> TestResult {
    let server = start(ServerConfig::development().with_max_connections(1)).await?;
    let _client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    check(&[&server.local_addr().to_string()], 0, r#"{"status":"full"}"#)
}

#[test]
fn a_dead_server_behind_a_proxy_is_not_alive() -> TestResult {
    use std::io::{BufRead, BufReader, Write};
    for (status, code, text) in [(502, 1, "502"), (504, 1, "504"), (521, 1, "521"), (429, 1, "429"), (503, 0, "full")] {
        let proxy = std::net::TcpListener::bind("127.0.0.1:0")?;
        let url = format!("ws://{}", proxy.local_addr()?);
        std::thread::spawn(move || {
            for mut client in proxy.incoming().flatten() {
                BufReader::new(&client).lines().map_while(Result::ok).find(String::is_empty);
                _ = write!(client, "HTTP/1.1 {status} Failure\r\ncontent-length: 0\r\n\r\n");
            }
        });
        check(&[&url], code, text)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn fails_if_no_server_responds_in_time() -> TestResult {
    // This socket receives packets, but never replies.
    let silent = std::net::UdpSocket::bind("127.0.0.1:0")?;
    check(&[&silent.local_addr()?.to_string(), "--timeout", "200ms"], 1, "Error: ")
}

#[tokio::test(flavor = "multi_thread")]
async fn explains_a_missing_health_service() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).start().await?;
    check(&[&server.local_addr().to_string()], 1, "add it with `ServerBuilder::health`")
}

/// Writes a new certificate and its key to `folder`. Returns the paths.
fn identity(folder: &TempDir, name: &str) -> Result<[String; 2], Box<dyn Error>> {
    let identity = rcgen::generate_simple_self_signed([name.to_owned()])?;
    let write = |file: String, text: String| {
        let path = folder.path().join(file);
        std::fs::write(&path, text)?;
        Ok::<_, std::io::Error>(path.to_string_lossy().into_owned())
    };
    Ok([
        write(format!("{name}.pem"), identity.cert.pem())?,
        write(format!("{name}-key.pem"), identity.signing_key.serialize_pem())?,
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn authenticates_server_and_client() -> TestResult {
    let folder = tempfile::tempdir()?;
    let [ca, server_key] = identity(&folder, "greeter.example")?;
    let [cert, key] = identity(&folder, "probe.example")?;
    let config = ServerConfig::builder().with_cert_and_key(Path::new(&ca), Path::new(&server_key));
    let server = start(config.with_client_ca_cert(Path::new(&cert))).await?;
    let addr = server.local_addr().to_string();

    let trusted = ["--ca", &ca, "--server-name", "greeter.example"];
    let identified = [&trusted[..], &["--cert", &cert, "--key", &key]].concat();
    check(&[&[&*addr], &*identified].concat(), 0, "alive")?;
    check(&[&[&*addr], &trusted[..]].concat(), 1, "`--cert FILE --key FILE`")?;
    check(&[&addr, "--ca", &cert, "--cert", &cert, "--key", &key], 1, "`--ca`")?;
    check(&[&addr, "--ca", &ca, "--cert", &cert, "--key", &key], 1, "`--server-name`")?;
    check(&[&addr, "--cert", &cert], 2, "--key <FILE>")?;

    // In a container, these environment variables configure both the program and the probe.
    let variables = [
        ("RPCNET_CLIENT_CA_CERT", &*ca),
        ("RPCNET_CLIENT_SERVER_NAME", "greeter.example"),
        ("RPCNET_CLIENT_CERT", &*cert),
        ("RPCNET_CLIENT_KEY", &*key),
    ];
    let (code, text) = common::run_with_env(&["probe", &addr], &variables)?;
    assert_eq!(code, Some(0), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn sends_the_token_that_the_server_requires() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?)
        .interceptor(rpcnet::interceptors::RequireBearerToken::one_of(["secret"]));
    let server = server.health("1.2.3").start().await?;
    let addr = server.local_addr().to_string();
    let (code, text) = common::run_with_env(&["probe", &addr, "--ready"], &[("RPCNET_TOKEN", "secret")])?;
    assert_eq!(code, Some(0), "{text}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_the_variables_of_the_library() -> TestResult {
    let folder = tempfile::tempdir()?;
    let ([ca, key], [other, _]) = (identity(&folder, "127.0.0.1")?, identity(&folder, "other")?);
    let server = start(ServerConfig::builder().with_cert_and_key(&ca, &key)).await?;
    let probe = |variables: &[_]| common::run_with_env(&["probe", &server.local_addr().to_string()], variables);
    let (list, text) = (format!("{other},{ca}"), std::fs::read_to_string(&ca)?);
    for (value, expected) in [(&*list, 0), (&text, 0), (&other, 1), ("", 1)] {
        let (code, output) = probe(&[("RPCNET_CLIENT_CA_CERT", value)])?;
        assert_eq!(code, Some(expected), "{value}: {output}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn trusts_the_authorities_of_the_system_on_request() -> TestResult {
    let folder = tempfile::tempdir()?;
    let ([ca, key], [other, _]) = (identity(&folder, "127.0.0.1")?, identity(&folder, "other")?);
    let server = start(ServerConfig::builder().with_cert_and_key(&ca, &key)).await?;
    let addr = server.local_addr().to_string();
    for (option, system, expected) in [("--system-roots", &ca, 0), ("--system-roots", &other, 1), ("--ready", &ca, 1)] {
        let variables = [("SSL_CERT_FILE", system.as_str()), ("RPCNET_CLIENT_CA_CERT", &other)];
        let (code, output) = common::run_with_env(&["probe", &addr, option], &variables)?;
        assert_eq!(code, Some(expected), "{option} {system}: {output}");
    }
    Ok(())
}

#[test]
fn help_and_errors_contain_no_secret() -> TestResult {
    let key = rcgen::KeyPair::generate()?.serialize_pem();
    let secret = key.lines().nth(1).ok_or("no second line")?;
    let header = format!("authorization: Bearer {secret}==");
    let variables = [("RPCNET_CLIENT_CERT", &*key), ("RPCNET_CLIENT_KEY", &key)];
    let options: [&[&str]; 6] =
        [&[], &["--help"], &["--key", &key], &["--cert", secret], &["--token-file", secret], &["--metadata", &header]];
    for options in options {
        let (_, output) = common::run_with_env(&[&["probe", "127.0.0.1:1"], options].concat(), &variables)?;
        assert!(!output.is_empty() && !output.contains(secret), "{output}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_at_its_rate_limit_is_alive() -> TestResult {
    use rpcnet::interceptors::{Call, RequireBearerToken};
    let refuse =
        RequireBearerToken::new(|_: &mut Call, _: &str| Err(rpcnet::RpcError::resource_exhausted("too many calls")));
    let server = Server::builder(ServerConfig::development().build()?).interceptor(refuse).health("1").start().await?;
    check(&[&server.local_addr().to_string(), "--token", "any"], 0, r#"{"status":"full"}"#)
}
