//! Paths, origins and host names that cannot be meant as typed.

use std::{fmt::Debug, fs};

use rpcnet::{__channel::gateway::BrowserPolicy, ClientConfig, ConfigError, ServerConfig};

#[track_caller]
fn refused(result: Result<impl Debug, ConfigError>, expected: &str) {
    let error = result.expect_err(expected).to_string();
    assert!(error.contains(expected), "{error}");
    assert!(!error.contains("hunter2"), "{error}");
}

#[test]
fn urls_are_refused_as_paths() {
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
        refused(ServerConfig::without_tls().with_unix_socket(path).build(), expected);
        refused(ServerConfig::without_tls().with_handover_socket(path).build(), expected);
        refused(ClientConfig::builder().with_ca_cert(path).build(), expected);
        for key in ["unix_socket", "handover_socket", "client_ca_cert"] {
            fs::write(&file, format!("[server]\n{key} = '{path}'")).expect("written");
            refused(ServerConfig::from_file(&file), expected);
        }
    }
    refused(ServerConfig::from_file("file:///etc/rpcnet.toml"), "write `/etc/rpcnet.toml`");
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
        ("WS://localhost:8080", "such as `http://localhost:8080`"),
        ("localhost:5173", "`http://localhost:5173`"),
        ("https://app.example/shop?token=hunter2", "write `https://app.example`"),
        ("https://app.example#top", "write `https://app.example`"),
        ("https://ada:hunter2@app.example", "no user or password"),
        ("https://a.example,https://b.example", "an entry of its own"),
        ("https://app.example:99999", "an optional port"),
        ("https://bücher.example", "Punycode"),
        ("*", "wildcards"),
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
