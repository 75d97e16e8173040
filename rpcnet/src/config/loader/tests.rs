//! Tests for loading settings from files and environment variables.

use std::{path::Path, time::Duration};

use super::{Input, Section, Value, client, input::File, server, variables};
use crate::{ClientConfigBuilder, Identity, ServerConfig, ServerConfigBuilder};

fn input(file: &str, variables: &[(&str, &str)]) -> Input {
    let file = File { path: "etc/rpcnet.toml".into(), text: file.to_owned() };
    let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Input { file: Some(file), variables }
}

fn client(file: &str, variables: &[(&str, &str)]) -> ClientConfigBuilder {
    client::load(&input(file, variables)).expect("valid")
}

/// Checks the message for an invalid client configuration.
fn check_error(file: &str, variables: &[(&str, &str)], expected: &str) {
    let error = client::load(&input(file, variables)).and_then(ClientConfigBuilder::build);
    assert_eq!(error.expect_err(expected).to_string(), expected);
}

#[test]
fn variables_override_files_and_code_overrides_both() {
    let file = "[client]\ndevelopment = true\ntimeout = '1s'\nconnect_timeout = '2s'\nidle_timeout = '3s'";
    let variables = [("RPCNET_CLIENT_CONNECT_TIMEOUT", "20s"), ("RPCNET_CLIENT_IDLE_TIMEOUT", "30s")];
    let config = client(file, &variables).with_idle_timeout(Duration::from_secs(300)).build().expect("valid");
    let settings = config.settings();
    let timeouts = [config.timeout(), settings.connect_timeout, settings.connection.idle_timeout];
    assert_eq!(timeouts, [1, 20, 300].map(Duration::from_secs));
}

#[test]
fn lists_set_in_code_replace_lists_from_the_file() {
    let loaded = || client("[client]\nca_cert = ['file.pem', 'other.pem']", &[]);
    assert_eq!(loaded().transport.trusted.general.len(), 2);
    assert_eq!(loaded().with_ca_cert("a.pem").with_ca_cert("b.pem").transport.trusted.general.len(), 2);
}

#[test]
fn sizes_durations_and_names_are_parsed() {
    let file = "[server]\ndevelopment = true\nmax_message_size = '2 MiB'\nmax_connections = 1_000\n\
                keep_alive_interval = '1500ms'\nmax_connection_age = 'none'\ncipher_suites = ['AES-256-GCM']";
    let config = server::load(&input(file, &[])).expect("valid").build().expect("valid");
    let settings = config.settings();
    assert_eq!((settings.limits.message_bytes_max(), settings.limits.max_connections), (2 << 20, 1_000));
    assert_eq!(settings.connection.keep_alive_interval, Some(Duration::from_millis(1_500)));
    assert_eq!(settings.connection.age_max, None);
    assert_eq!(settings.connection.cipher_suites, [crate::CipherSuite::Aes256Gcm]);
}

#[test]
fn a_file_may_have_settings_of_other_sections() {
    let file = "[server]\nio_threads = 2\n[client]\ndevelopment = true\n[cluster]\nnode_id = 'a'";
    client(file, &[("RPCNET_CLUSTER_CLIENT_ZONE", "eu")]).build().expect("valid");
}

#[test]
fn unknown_keys_are_refused_with_a_suggestion() {
    check_error(
        "# Comment\n[client]\ntimeot = '1s'",
        &[],
        "etc/rpcnet.toml:3: unknown key `timeot` in [client]: did you mean `timeout`?",
    );
    check_error(
        "[client]\nbind = ''",
        &[],
        "etc/rpcnet.toml:2: unknown key `bind` in [client]: did you mean `bind_addr`?",
    );
    check_error("[client]\nxyz = 1", &[], "etc/rpcnet.toml:2: unknown key `xyz` in [client]");
    check_error("\n[clients]", &[], "etc/rpcnet.toml:2: unknown table `clients`: did you mean `client`?");
    check_error(
        "timeout = 1",
        &[],
        "etc/rpcnet.toml:1: the key `timeout` is in no table: put it into [server], [client], [cluster], \
         [cluster_client], or a table of your own",
    );
}

#[test]
fn a_file_may_have_tables_of_the_application() {
    let own = "[database]\nurl = 'a'\n[service]\nports = [[1]]\n[[jobs]]\nname = 'b'\n[log.filter]\nall = true";
    let config = client(&format!("{own}\n[client]\ndevelopment = true\ntimeout = '7s'"), &[]).build().expect("valid");
    assert_eq!(config.timeout(), Duration::from_secs(7));
}

#[test]
fn misspelled_tables_are_refused() {
    let names = [("sever", "server"), ("Server", "server"), ("clinet", "client"), ("cluster-client", "cluster_client")];
    for (typed, meant) in names {
        let expected = format!("etc/rpcnet.toml:2: unknown table `{typed}`: did you mean `{meant}`?");
        check_error(&format!("[client]\n[{typed}]"), &[], &expected);
    }
}

#[test]
fn unknown_variables_are_refused_with_a_suggestion() {
    let expected = "RPCNET_CLIENT_TIMEOT: unknown variable: did you mean `RPCNET_CLIENT_TIMEOUT`?";
    check_error("", &[("RPCNET_CLIENT_TIMEOT", "1s")], expected);
    let expected = "RPCNET_CLINT_TIMEOUT: unknown variable: rpcnet's variables start with RPCNET_SERVER_, RPCNET_CLIENT_, \
                    RPCNET_CLUSTER_, RPCNET_CLUSTER_CLIENT_";
    check_error("", &[("RPCNET_CLINT_TIMEOUT", "1s")], expected);
}

#[test]
fn variables_of_kubernetes_services_are_ignored() {
    let variables = [
        ("RPCNET_CLIENT_SERVICE_HOST", "10.0.0.1"),
        ("RPCNET_CLIENT_SERVICE_PORT_RPC", "7443"),
        ("RPCNET_PORT", "udp://10.0.0.1:7443"),
        ("RPCNET_CLIENT_PORT_7443_UDP_ADDR", "10.0.0.1"),
        ("RPCNET_SERVER_THREADS", "2"),
        ("RPCNET_CONFIG", "rpcnet.toml"),
    ];
    client("[client]\ndevelopment = true", &variables).build().expect("valid");
}

#[test]
fn an_error_names_the_line_or_variable_of_an_invalid_value() {
    check_error(
        "[client]\ntimeout = 5",
        &[],
        "etc/rpcnet.toml:2: `timeout`: `5` is not a duration: use a number with a unit, such as `250ms` or `30s`",
    );
    check_error(
        "[client]\ntimeout = '0s'\ndevelopment = true",
        &[],
        "etc/rpcnet.toml:2: with_timeout: 0ns is out of range: use 1ms to 2592000s",
    );
    check_error("[client]\ntimeout = [", &[], "etc/rpcnet.toml:2: unclosed array, expected `]`");
    check_error(
        "",
        &[("RPCNET_CLIENT_UNARY_STREAM_COUNT", "many")],
        "RPCNET_CLIENT_UNARY_STREAM_COUNT: `unary_stream_count`: `many` is not an integer in the valid range",
    );
    let message = "etc/rpcnet.toml:2: `cert`: `key` is missing: set both `cert` and `key`, or neither";
    check_error("[client]\ncert = 'a.pem'", &[], message);
}

#[test]
fn paths_are_relative_to_the_file() {
    let error = client("[client]\nca_cert = ['ca.pem']", &[]).build().expect_err("no such file");
    assert!(error.to_string().contains(&format!("`{}`", Path::new("etc").join("ca.pem").display())), "{error}");
    let error = client("", &[("RPCNET_CLIENT_CA_CERT", "ca.pem")]).build().expect_err("no such file");
    assert!(error.to_string().contains("`ca.pem`"), "{error}");
}

#[cfg(feature = "websocket")]
/// The keys that only files of earlier releases have.
const FORMER_MEMORY_KEYS: [&str; 3] = ["stall_timeout", "max_memory_per_connection", "max_memory_for_messages"];

#[test]
fn former_maximum_of_memory_becomes_the_budget() {
    let budget_mib = |keys: &str, variables: &[(&str, &str)]| {
        let file =
            format!("[server]\ndevelopment = true\nstall_timeout = '1s'\nmax_memory_per_connection = '1 B'\n{keys}");
        let config = server::load(&input(&file, variables)).expect("known keys").build().expect("valid");
        config.settings().limits.memory_budget.map(|bytes| bytes >> 20)
    };
    let variable = [("RPCNET_SERVER_MAX_MEMORY_FOR_MESSAGES", "32 MiB")];
    assert_eq!(budget_mib("", &[]), None);
    assert_eq!(budget_mib("max_memory_for_messages = '64 MiB'", &[]), Some(64));
    assert_eq!(budget_mib("", &variable), Some(32));
    assert_eq!(budget_mib("memory_budget = '16 MiB'", &variable), Some(16));
    assert_eq!(budget_mib("max_message_size = '50 MiB'", &variable), Some(100), "the smallest valid budget");
}

#[test]
fn the_example_in_the_book_has_every_key() {
    fn check<B>(section: &Section<B>, input: &Input) {
        let settings = section.read(input).expect("valid keys");
        let keys = section.keys.iter().filter(|(key, _)| !FORMER_MEMORY_KEYS.contains(key) && *key != "transit_limit");
        let missing: Vec<_> = keys.filter(|(key, _)| !settings.contains(key)).collect();
        assert!(missing.is_empty(), "[{}] {missing:?}", section.name);
    }
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../book/src/rpcnet.toml");
    let input = Input::from_file(&example).expect("readable");
    check(&server::SECTION, &input);
    check(&client::SECTION, &input);
    let _builders = (server::load(&input).expect("valid values"), client::load(&input).expect("valid values"));
}

#[cfg(feature = "websocket")]
#[test]
fn websocket_headers_may_have_spaces_and_padding() {
    let file = "[client]\nwithout_tls = true\nwebsocket_headers = { Accept = 'a, b' }";
    let headers =
        |builder: ClientConfigBuilder| builder.build().expect("valid").settings().transport.web.headers.clone();
    assert_eq!(headers(client(file, &[]))["accept"], "a, b");
    let variable = [("RPCNET_CLIENT_WEBSOCKET_HEADERS", "authorization=Basic YQ==, x-zone=eu")];
    assert_eq!(headers(client(file, &variable))["authorization"], "Basic YQ==");
    assert_eq!(headers(client(file, &variable).with_websocket_header("x-own", "1")).len(), 1);
}

#[test]
fn a_missing_file_is_an_error() {
    let error = ServerConfig::from_file("nowhere.toml").expect_err("no such file").to_string();
    assert!(error.starts_with("nowhere.toml: cannot read the configuration file: "), "{error}");
}

#[test]
fn variables_of_other_tools_are_ignored() {
    let of_installation = [("RPCNET_URL", "file:///src/rpcnet"), ("RPCNET_PORTABLE", "1")];
    client("[client]\ndevelopment = true", &of_installation).build().expect("valid");
    client("[client]\ndevelopment = true", &[("RPCNET_TOKEN", "secret"), ("RPCNET_LOCK", "write")])
        .build()
        .expect("valid");
}

#[test]
fn no_empty_setting_turns_a_protection_off() {
    let authority = Identity::self_signed(["a.example"]).expect("a valid name").certificate_pem();
    let file = format!("[server]\ndevelopment = true\nclient_ca_cert = '''{authority}'''");
    let build =
        |file: &str, variables: &[_]| server::load(&input(file, variables)).and_then(ServerConfigBuilder::build);
    assert!(build(&file, &[]).expect("valid").settings().verifies_clients());
    for empty in ["", " ", ",", "\"\"", "''"] {
        // A comma is a valid name for a socket.
        for (key, _) in server::SECTION.keys.iter().filter(|(key, _)| !(key.ends_with("_socket") && empty == ",")) {
            let name = variables::name("server", key);
            let error = server::load(&input(&file, &[(&name, empty)])).and_then(ServerConfigBuilder::build);
            assert!(error.is_err(), "{name}={empty}");
        }
        for (key, _) in client::SECTION.keys {
            let name = variables::name("client", key);
            let loaded = client::load(&input("[client]\ndevelopment = true", &[(&name, empty)]));
            assert!(loaded.and_then(ClientConfigBuilder::build).is_err(), "{name}={empty}");
        }
    }
    for setting in ["client_ca_cert = []", "client_ca_cert = ['']", "client_trust_domains = {}"] {
        let error = build(&format!("[server]\ndevelopment = true\n{setting}"), &[]).expect_err(setting).to_string();
        assert!(error.starts_with("etc/rpcnet.toml:3: ") && error.contains("is empty"), "{error}");
    }
}

#[test]
fn a_variable_can_have_the_pem_text_of_one_trust_domain() {
    let authority = Identity::self_signed(["a.example"]).expect("a valid name").certificate_pem();
    for text in [format!("prod={authority}"), format!("prod={}", authority.replace('\n', "\\n"))] {
        let loaded = client::load(&input(
            "[client]\nserver_name = 'spiffe://prod/a'",
            &[("RPCNET_CLIENT_TRUST_DOMAINS", &text)],
        ));
        loaded.and_then(ClientConfigBuilder::build).expect("valid");
    }
}

#[test]
fn a_misspelled_prefix_is_not_ignored() {
    for given in
        ["rpcnet_server_client_ca_cert", "\u{feff}RPCNET_SERVER_CLIENT_CA_CERT", " RPCNET_SERVER_CLIENT_CA_CERT"]
    {
        assert_eq!(variables::misspelled(given).as_deref(), Some("RPCNET_SERVER_CLIENT_CA_CERT"));
    }
    assert_eq!([variables::misspelled("rpcnet_home"), variables::misspelled("RPCNET_SERVER_KEY")], [None, None]);
}

#[test]
fn pem_text_in_a_variable_may_have_comments_and_escaped_line_breaks() {
    let pem = Identity::self_signed(["a.example"]).expect("a valid name").certificate_pem();
    for text in [format!("# C=DE, O=Example\n{pem}"), format!("\"{}\"", pem.replace('\n', "\\n"))] {
        client("", &[("RPCNET_CLIENT_CA_CERT", &text)]).build().expect("valid");
    }
}

#[test]
fn errors_and_debug_output_contain_no_private_key() {
    let pair = crate::config::testing::self_signed(&crate::config::testing::localhost());
    let lines: Vec<_> = pair.key.lines().collect();
    let body = &lines[1..lines.len() - 1];
    let as_numbers = format!("{:?}", &body[0].as_bytes()[..16]).replace(['[', ']'], "");
    let without_first_break = lines.join("\n").replacen("KEY-----\n", "KEY ", 1);
    for key in [body.concat(), lines[1..].join("\n"), lines[..3].join(" "), without_first_break] {
        let input = input("", &[("RPCNET_SERVER_CERT", &pair.certificate), ("RPCNET_SERVER_KEY", &key)]);
        let builder = server::load(&input).expect("the key is read later");
        let error = builder.clone().build().expect_err("a damaged key");
        let shown = format!("{input:?} {builder:?} {error} {error:?}");
        assert!(!shown.contains(body[0]) && !shown.contains(&as_numbers), "{shown}");
    }
}

#[test]
fn lists_with_other_separators_are_read_or_refused() {
    for text in ["a:1,[::1]:2", "a:1 [::1]:2", "a:1, [::1]:2,", "a:1\r\n[::1]:2", "'a:1,[::1]:2'"] {
        assert_eq!(Value::from_variable(text).words(), Ok(vec!["a:1", "[::1]:2"]), "{text}");
    }
    for text in ["a;b", "[a, b]", "[\"a\",\"b\"]"] {
        assert!(Value::from_variable(text).words().is_err_and(|error| error.contains("commas")), "{text}");
    }
    let pairs = vec![("city", "New York"), ("key", "YQ==")];
    assert_eq!(Value::from_variable("city = New York, key=YQ==").table(), Ok(pairs));
    for text in ["role=worker zone=eu", "role=worker;zone=eu", "{role=worker}"] {
        assert!(Value::from_variable(text).table().is_err_and(|error| error.contains("commas")), "{text}");
    }
}
