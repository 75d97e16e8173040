//! Paths, origins and host names that cannot be meant as typed.

use std::{
    fmt::{Debug, Display},
    fs,
};

use rpcnet::{__internal::gateway::BrowserPolicy, ClientConfig, ServerConfig};

#[track_caller]
fn refused(result: Result<impl Debug, impl Display>, expected: &str) {
    let error = result.expect_err(expected).to_string();
    assert!(error.contains(expected), "{error}");
    assert!(!error.contains("hunter2"), "{error}");
}

#[test]
fn urls_are_refused_as_paths_when_a_file_is_read() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rpcnet.toml");
    for (path, expected) in [
        ("unix:///run/a.sock", "write `/run/a.sock`"),
        ("UNIX:/run/a.sock", "write `/run/a.sock`"),
        ("unix:a.sock", "write `a.sock`"),
        ("file:///etc/a.pem", "write `/etc/a.pem`"),
        ("https://ada:hunter2@vault.example/a.pem", "not a URL"),
        ("~/a.pem", "write the full path"),
    ] {
        refused(ClientConfig::builder().with_ca_cert(path).build(), expected);
        fs::write(&file, format!("[client]\nca_cert = '{path}'")).expect("written");
        refused(ClientConfig::from_file(&file).expect(path).build(), expected);

        fs::write(&file, format!("[server]\ncert = '{path}'\nkey = '{path}'")).expect("written");
        let identity = rpcnet::Identity::self_signed(["localhost"]).expect("a name");
        ServerConfig::from_file(&file).expect(path).with_identity(identity).build().expect("the paths are replaced");
    }
    refused(ServerConfig::from_file("file:///etc/rpcnet.toml"), "write `/etc/rpcnet.toml`");
}

#[cfg(linux)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_url_as_the_path_of_a_socket_is_only_an_error_if_it_cannot_be_bound() {
    for key in ["unix_socket", "handover_socket"] {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("rpcnet.toml");
        let start = |path: &str| {
            ServerConfig::without_tls().with_unix_socket(path).with_handover_socket(path).build().expect(path);
            fs::write(&file, format!("[server]\ndevelopment = true\n{key} = '{path}'")).expect("written");
            rpcnet::Server::builder(ServerConfig::from_file(&file).expect(path).build().expect(path)).start()
        };
        for path in ["unix:a.sock", "FILE:a.sock"] {
            let _server = start(path).await.expect(path);
            assert!(folder.path().join(path).exists(), "{key}: {path}");
        }
        for (path, expected) in [
            ("unix:///run/a.sock", "write `/run/a.sock`"),
            ("https://file:hunter2@vault.example/a.sock", "not a URL"),
            ("~/a.sock", "write the full path"),
        ] {
            refused(start(path).await, expected);
        }
    }
}

#[test]
fn syntax_errors_name_characters_from_pasted_text() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rpcnet.toml");
    for (line, expected) in [
        ("key\u{a0}= 'hunter2'", "a special space (U+00A0)"),
        ("key =\u{202f}'hunter2'", "a special space (U+202F)"),
        ("\u{200b}key = 'hunter2'", "an invisible character (U+200B)"),
        ("key = “hunter2”", "a typographic quote (U+201C)"),
    ] {
        fs::write(&file, format!("[server] # Ada’s\r\n{line}\r\n")).expect("written");
        refused(ServerConfig::from_file(&file), expected);
    }
}

#[cfg(unix)]
#[test]
fn paths_may_contain_colons() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rpcnet.toml");
    fs::create_dir(folder.path().join("file:")).expect("created");
    for path in ["shop:1.sock", "./unix:a.sock", "C://a.sock", "file:/a.sock"] {
        fs::write(&file, format!("[server]\nwithout_tls = true\nunix_socket = '{path}'")).expect("written");
        ServerConfig::from_file(&file).expect(path).build().expect(path);
    }
}

#[test]
fn servers_and_gateways_refuse_origins_that_no_page_has() {
    for (origin, expected) in [
        ("wss://app.example/rpc", "such as `https://app.example`"),
        ("localhost:5173", "`http://localhost:5173`"),
        ("https://app.example/shop?token=hunter2", "write `https://app.example`"),
        ("https://ada:hunter2@app.example", "no user or password"),
        ("https://a.example,https://b.example", "an entry of its own"),
        ("https://bücher.example", "Punycode"),
        ("*", "wildcards"),
        ("WS://localhost:8080", "such as `http://localhost:8080`"),
        ("https://app.example#top", "write `https://app.example`"),
        ("https://app.example:99999", "an optional port"),
        ("https://a.example,b.example", "an entry of its own"),
    ] {
        refused(ServerConfig::without_tls().with_allowed_origins([origin]).build(), expected);
        let mut policy = BrowserPolicy::default();
        policy.allow_origin(origin);
        refused(policy.check(), expected);
    }
}

#[test]
fn gateways_accept_the_origins_of_apps_and_local_files() {
    for origin in ["chrome-extension://abcdef", "tauri://localhost", "http://[::1]", "http://[::1]:5173", "null"] {
        let mut policy = BrowserPolicy::default();
        policy.allow_origin(origin);
        policy.check().expect(origin);
        assert!(policy.allows_origin(origin.as_bytes()), "{origin}");
    }
}

#[test]
fn gateways_refuse_host_names_that_no_request_has() {
    let check = |name: &str| {
        let mut policy = BrowserPolicy::default();
        policy.allow_host(name.to_owned());
        policy.check()
    };
    for name in ["https://api.example", "api.example:8080", "api.example/", "https://ada:hunter2@api.example/a"] {
        refused(check(name), "write `api.example`");
    }
    refused(check("[2001:db8::1]"), "write `2001:db8::1`");
    refused(check("*.example"), "without wildcards");
    for name in ["API.example", "my_service", "10.0.0.7", "2001:db8::1"] {
        check(name).expect(name);
    }
}
