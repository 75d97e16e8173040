//! Replacing certificates, keys and authorities while clients make calls.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::TryStreamExt;
use rpcnet::{Client, ClientConfig, ErrorKind, Server, ServerConfig, channels::ConnectionState, stream};

use crate::{
    common::{self, ProbeClient, TEST_TIMEOUT, probe},
    testing::{Authority, CertifiedKey, localhost},
};

/// The files of a server or client: its certificate, its key, and the authorities that it trusts.
struct Files(PathBuf);

impl Files {
    fn new(name: &str) -> Self {
        let folder = std::env::temp_dir().join(format!("rpcnet-rotation-{}-{name}", std::process::id()));
        fs::create_dir_all(&folder).expect("a folder");
        Self(folder)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Writes a new certificate issued by `authority`, and the authorities to trust.
    fn write(&self, authority: &Authority, trusted: &[&Authority]) {
        let CertifiedKey { certificate, key } = authority.issue(&localhost());
        write(&self.path("own.pem"), certificate);
        write(&self.path("key.pem"), key);
        write(&self.path("ca.pem"), trusted.iter().map(|authority| authority.certificate()).collect());
    }

    fn server(&self) -> rpcnet::ServerConfigBuilder {
        ServerConfig::builder()
            .with_cert_and_key(self.path("own.pem"), self.path("key.pem"))
            .with_client_ca_cert(self.path("ca.pem"))
            .with_max_connection_age(AGE_MAX)
    }

    fn client(&self) -> rpcnet::ClientConfigBuilder {
        ClientConfig::builder()
            .with_cert_and_key(self.path("own.pem"), self.path("key.pem"))
            .with_ca_cert(self.path("ca.pem"))
    }
}

fn write(path: &Path, text: String) {
    fs::write(path, text).expect("written");
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Makes small, large and streaming calls in turn until `stop` is set. Returns the errors.
async fn call(client: ProbeClient, stop: Arc<AtomicBool>, calls: Arc<AtomicUsize>) -> Vec<String> {
    let mut errors = Vec::new();
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let result = match number % 8 {
            0 => client.produce(LARGE_BYTES).await.map(drop),
            1 => client.sum(stream::iter([1, 2, 3])).await.map(drop),
            2 => match client.count(10).await {
                Ok(numbers) => numbers.try_for_each(async |_| Ok(())).await,
                Err(error) => Err(error),
            },
            _ => client.echo("hello".into()).await.map(drop),
        };
        match result {
            Ok(()) => drop(calls.fetch_add(1, Ordering::Relaxed)),
            Err(error) => errors.push(error.to_string()),
        }
        tokio::task::yield_now().await;
    }
    errors
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_during_rotations_and_the_old_authority_is_removed() {
    let authorities: Vec<Authority> = (0..24).map(|number| Authority::new(&format!("CA {number}"))).collect();
    // Each side also trusts the next authority, because the two sides do not rotate at the same instant, and the two
    // previous ones, for connections that still have calls in flight.
    let around = |number: usize| [number - 2, number - 1, number, number + 1].map(|number| &authorities[number]);
    let (server_files, client_files) = (Files::new("server"), Files::new("client"));
    server_files.write(&authorities[2], &around(2));
    client_files.write(&authorities[2], &around(2));
    let server_config = server_files.server().build().expect("valid");
    let (service, observer) = probe();
    // Lets all streaming calls complete.
    observer.release(1_000_000);
    let server = Server::builder(server_config.clone()).service(service).start().await.expect("a free port");

    // This client does not learn of the rotations, and has a call that never ends.
    let old_config = ClientConfig::development()
        .with_cert_and_key(client_files.path("own.pem"), client_files.path("key.pem"))
        .build()
        .expect("valid");
    let mut old = Some(Client::connect(server.local_addr(), old_config).await.expect("trusted"));
    let mut disconnected = None;

    let (stop, calls) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let (mut load, mut clients, mut configs) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..4 {
        let config = client_files.client().build().expect("valid");
        let client = Client::connect(server.local_addr(), config.clone()).await.expect("trusted");
        clients.push(client.clone());
        configs.push(config);
        for _ in 0..2 {
            let client = ProbeClient::new(client.clone());
            load.push(tokio::spawn(call(client, Arc::clone(&stop), Arc::clone(&calls))));
        }
    }
    for rotation in 1..=20 {
        let number = rotation + 2;
        if rotation == 10 {
            // This key belongs to another certificate, so the valid authorities beside it must not be used either.
            let before = server_config.identity().certificate_pem();
            write(&server_files.path("ca.pem"), authorities[20].certificate());
            write(&server_files.path("key.pem"), authorities[number].issue(&localhost()).key);
            server_config.reload_certificates().expect_err("the key does not fit");
            assert_eq!(server_config.identity().certificate_pem(), before);
        }
        server_files.write(&authorities[number], &around(number));
        assert!(server_config.reload_certificates().expect("valid"));
        if rotation == 3 {
            // From now on, the server does not trust the old client's authority.
            disconnected = old.take().map(|client| tokio::spawn(check_disconnected(client)));
        }
        client_files.write(&authorities[number], &around(number));
        for config in &configs {
            assert!(config.reload_certificates().expect("valid"));
        }
        // Waits until every client has a new connection, so that none falls behind the trusted authorities.
        let watches: Vec<_> = clients.iter().map(Client::watch_connection).collect();
        for mut watch in watches {
            tokio::time::timeout(TEST_TIMEOUT, watch.changed()).await.expect("connections are replaced");
            let connected = tokio::time::timeout(TEST_TIMEOUT, watch.wait_until_connected()).await;
            assert!(connected.expect("the client reconnects"));
        }
    }
    stop.store(true, Ordering::Relaxed);
    for task in load {
        assert_eq!(task.await.expect("no panic"), Vec::<String>::new());
    }
    assert!(calls.load(Ordering::Relaxed) > 100);
    disconnected.expect("started").await.expect("the old client is disconnected");
}

/// Expects that the server closes the connection of a client, even with a call in flight, and refuses its next
/// connection.
async fn check_disconnected(client: Client) {
    // If the connection stayed open, the call would fail with `DeadlineExceeded`.
    let call = ProbeClient::new(client.clone()).with_timeout(Duration::from_secs(20)).wait().await;
    let error = call.expect_err("it never ends").rpc_error().expect("no application error").clone();
    assert!(matches!(error.kind(), ErrorKind::Connection | ErrorKind::Tls), "{error}");
    let mut watch = client.watch_connection();
    let refused = async {
        loop {
            if let ConnectionState::Disconnected(error) = watch.state()
                && error.kind() == ErrorKind::Tls
            {
                return error;
            }
            watch.changed().await.expect("the client exists");
        }
    };
    let error = tokio::time::timeout(TEST_TIMEOUT, refused).await.expect("the authority was removed");
    assert!(error.to_string().contains("does not trust the issuer"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_files_are_loaded_in_the_background() {
    let (old, new) = (Authority::new("Old CA"), Authority::new("New CA"));
    let (server_files, client_files) = (Files::new("watched-server"), Files::new("watched-client"));
    server_files.write(&old, &[&old, &new]);
    client_files.write(&new, &[&new]);
    let config = server_files.server().with_certificate_reload_interval(Duration::from_millis(5));
    let config = config.build().expect("valid");
    let server = Server::builder(config.clone()).service(probe().0).start().await.expect("a free port");
    let connect = async || {
        let config = client_files.client().build().expect("valid");
        ProbeClient::connect(server.local_addr(), config).await
    };
    assert_eq!(connect().await.expect_err("the client trusts only the new authority").kind(), ErrorKind::Tls);
    let before = config.identity().certificate_pem();
    // The files are invalid until all of them are written.
    server_files.write(&new, &[&new]);
    common::until("the files are loaded", || config.identity().certificate_pem() != before).await;
    connect().await.expect("trusted").echo("hello".into()).await.expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_load_changed_files_while_they_stay_connected() {
    let authority = Authority::new("CA");
    let (server_files, client_files) = (Files::new("connected-server"), Files::new("connected-client"));
    server_files.write(&authority, &[&authority]);
    client_files.write(&authority, &[&authority]);
    let config = server_files.server().with_max_connection_age(None).build().expect("valid");
    let server = Server::builder(config).service(probe().0).start().await.expect("a free port");
    let config = client_files.client().with_certificate_reload_interval(Duration::from_millis(5));
    let config = config.build().expect("valid");
    let _client = Client::connect(server.local_addr(), config.clone()).await.expect("trusted");
    let certificate = || config.identity().map(|identity| identity.certificate_pem());
    let before = certificate();
    client_files.write(&authority, &[&authority]);
    common::until("the files are loaded", || certificate() != before).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_disconnects_from_a_server_whose_authority_it_no_longer_trusts() {
    let authority = Authority::new("CA");
    let CertifiedKey { certificate, key } = authority.issue(&localhost());
    let config = ServerConfig::builder().with_cert_and_key(certificate, key).build().expect("valid");
    let server = Server::builder(config).service(probe().0).start().await.expect("a free port");
    let trusting = |authority: &Authority| ClientConfig::builder().with_ca_cert(authority.certificate());
    let config = trusting(&authority).with_max_connection_age(AGE_MAX).build().expect("valid");
    let client = ProbeClient::connect(server.local_addr(), config.clone()).await.expect("trusted");
    let call = client.wait();
    config.replace_certificates(&trusting(&Authority::new("Other CA")).build().expect("valid")).expect("the same kind");
    let error = tokio::time::timeout(TEST_TIMEOUT, call).await.expect("the connection is closed").expect_err("closed");
    let error = error.rpc_error().expect("no application error");
    assert_eq!(error.kind(), ErrorKind::Tls, "{error}");
    assert!(error.to_string().contains("issued by `CA`) is not trusted"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn authentication_cannot_be_disabled_by_a_rotation() {
    let authority = Authority::new("CA");
    let files = Files::new("disable");
    files.write(&authority, &[&authority]);
    let config = files.server().build().expect("valid");
    let open = ServerConfig::builder().with_identity(config.identity()).build().expect("valid");
    let error = config.replace_certificates(&open).expect_err("it verifies no clients");
    assert!(error.to_string().starts_with("replace_certificates: "), "{error}");
}

/// The size of a large response, which has its own QUIC stream.
const LARGE_BYTES: u32 = 100_000;

/// The maximum age of connections. It is short enough that each client reconnects several times during the test.
const AGE_MAX: Duration = Duration::from_secs(1);
