//! The listeners that a server is given, and the facts that its handlers learn about a caller.

use std::net::TcpListener;

use bytes::Bytes;
use futures::future::join_all;
use rpcnet::{
    Client, ClientConfig, Context, ErrorKind, Identity, PeerIdentity, RpcError, Server, ServerConfig, Target,
};
use tokio::sync::Semaphore;

use crate::common::TEST_TIMEOUT;

/// Starts a server whose method `who` describes its caller.
async fn serve(config: ServerConfig, describe: fn(&PeerIdentity) -> Bytes) -> Result<Server, RpcError> {
    let who = move |_| async move {
        Ok(Context::current().and_then(|call| call.peer_identity().map(describe)).unwrap_or_default())
    };
    Server::builder(config).register("who", who).start().await
}

/// Restarts a server many times while commands connect, call and exit. `config` passes the same socket each time.
async fn check_restarts(config: impl Fn() -> ServerConfig, target: Target, client_config: ClientConfig) {
    const RESTARTS: usize = 20;
    const COMMANDS: usize = 4;
    let completed = Semaphore::new(0);
    let commands = join_all((0..COMMANDS).map(|_| async {
        loop {
            let client = Client::connect(target.clone(), client_config.clone()).await.expect("a connection");
            client.call("who", "").await.expect("a response");
            completed.add_permits(1);
        }
    }));
    let restarts = async {
        for _ in 0..RESTARTS {
            let server = serve(config(), |_| Bytes::new()).await.expect("a server");
            completed.forget_permits(usize::MAX);
            completed.acquire().await.expect("it is open").forget();
            server.shutdown(TEST_TIMEOUT).await;
        }
    };
    tokio::select! {
        _ = commands => {}
        () = restarts => {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_command_fails_while_a_daemon_restarts_on_a_given_tcp_listener() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let target = format!("tcp://{}", listener.local_addr().expect("an address")).into();
    let config = || ServerConfig::development().with_tcp_listener(listener.try_clone().expect("a copy"));
    let client_config = ClientConfig::development().build().expect("valid");
    check_restarts(|| config().build().expect("valid"), target, client_config).await;
}

#[tokio::test]
async fn server_accepts_on_each_given_listener() {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let addrs = listeners.each_ref().map(|listener| listener.local_addr().expect("an address"));
    let config = listeners.into_iter().fold(ServerConfig::development(), |config, it| config.with_tcp_listener(it));
    let server = serve(config.build().expect("valid"), |_| Bytes::new()).await.expect("a server");
    assert_eq!(server.local_addr(), addrs[1]);
    for addr in addrs {
        let client = Client::connect(format!("tcp://{addr}"), ClientConfig::development().build().expect("valid"));
        client.await.expect("a connection").call("who", "").await.expect("a response");
    }
}

#[tokio::test]
async fn handler_reads_the_certificate_on_a_given_tcp_listener() {
    let identity = Identity::self_signed(["client"]).expect("a name");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let addr = listener.local_addr().expect("an address");
    let config = ServerConfig::development().with_client_ca_cert(identity.certificate_pem());
    let config = config.with_tcp_listener(listener).build().expect("valid");
    let certificate = |caller: &PeerIdentity| Bytes::copy_from_slice(caller.certificate().unwrap_or_default());
    let server = serve(config.clone(), certificate).await.expect("a server");
    assert_eq!(server.local_addr(), addr);

    let client_config = ClientConfig::development().with_identity(identity.clone()).build().expect("valid");
    let client = Client::connect(format!("tcp://{addr}"), client_config).await.expect("a connection");
    let expected: rustls::pki_types::CertificateDer<'_> =
        rustls::pki_types::pem::PemObject::from_pem_slice(identity.certificate_pem().as_bytes()).expect("PEM");
    assert_eq!(client.call("who", "").await.expect("a response"), &expected[..]);

    let second = serve(config, certificate).await.expect_err("the listener is taken");
    assert_eq!(second.kind(), ErrorKind::Configuration);
}

#[test]
fn decimal_mode_and_tcp_listener_without_tls_are_refused() {
    let error = ServerConfig::without_tls().with_unix_socket_mode(660).build().expect_err("not octal");
    assert!(error.to_string().contains("such as 0o660"), "{error}");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let error = ServerConfig::without_tls().with_tcp_listener(listener).build().expect_err("no certificate");
    assert!(error.to_string().starts_with("with_tcp_listener"), "{error}");
}

#[test]
fn development_mode_refuses_a_given_listener_for_other_machines() {
    // The socket does not listen, so nothing can reach it.
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).expect("a socket");
    socket.bind(&std::net::SocketAddr::from(([0, 0, 0, 0], 0)).into()).expect("a free port");
    let error = ServerConfig::development().with_tcp_listener(socket.into()).build().expect_err("it is public");
    assert!(error.to_string().contains("is reachable from other machines"), "{error}");
}

#[cfg(unix)]
mod unix {
    use std::{
        fs,
        os::unix::{fs::MetadataExt, net::UnixListener},
    };

    use super::*;

    fn ids(caller: &PeerIdentity) -> Bytes {
        format!("{:?}", [caller.uid(), caller.gid(), caller.pid()]).into()
    }

    #[tokio::test]
    async fn given_listener_serves_the_client_that_came_before_the_server() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("socket");
        let listener = UnixListener::bind(&path).expect("a socket");
        let file = fs::metadata(&path).expect("a file");
        let early = parking_lot::Mutex::new(Some(tokio::net::UnixStream::connect(&path).await.expect("it listens")));
        let open = move || std::future::ready(early.lock().take().ok_or(std::io::ErrorKind::NotConnected.into()));

        let config = ServerConfig::without_tls().with_unix_listener(listener).build().expect("valid");
        let _server = serve(config, ids).await.expect("a server");
        let target = Target::from_local_streams("daemon", open);
        let client = Client::connect(target, ClientConfig::without_tls().build().expect("valid")).await.expect("open");
        let folder = fs::metadata(folder.path()).expect("a folder");
        let expected = format!("{:?}", [Some(folder.uid()), Some(folder.gid()), Some(std::process::id())]);
        assert_eq!(client.call("who", "").await.expect("a response"), expected);
        assert_eq!(fs::metadata(&path).expect("a file").ino(), file.ino());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_command_fails_while_a_daemon_restarts_on_a_given_listener() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("socket");
        let listener = UnixListener::bind(&path).expect("a socket");
        let config = || ServerConfig::without_tls().with_unix_listener(listener.try_clone().expect("a copy"));
        let client_config = ClientConfig::without_tls().build().expect("valid");
        check_restarts(|| config().build().expect("valid"), Target::unix(&path), client_config).await;
    }

    #[tokio::test]
    async fn successor_takes_the_path_of_a_daemon_that_drains() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("socket");
        let config = || ServerConfig::without_tls().with_unix_socket(&path).build().expect("valid");
        let old = serve(config(), |_| "old".into()).await.expect("a server");
        let error = serve(config(), ids).await.expect_err("the path is taken");
        assert!(error.to_string().contains("another server listens there"), "{error}");

        old.start_draining();
        old.wait_for_in_flight().await;
        let _new = serve(config(), |_| "new".into()).await.expect("a successor");
        old.shutdown_now().await;
        let client = Client::connect(Target::unix(&path), ClientConfig::without_tls().build().expect("valid")).await;
        assert_eq!(client.expect("a connection").call("who", "").await.expect("a response"), "new");
    }

    #[test]
    fn one_of_the_daemons_that_start_together_gets_the_socket() {
        const DAEMONS: usize = 4;
        const PATHS: usize = 200;
        let folder = tempfile::tempdir().expect("a folder");
        let paths = Vec::from_iter((0..PATHS).map(|number| folder.path().join(number.to_string())));
        // Every other path has the file of an earlier daemon.
        paths.iter().step_by(2).for_each(|path| drop(UnixListener::bind(path).expect("a socket")));
        let (runtime, together) =
            (tokio::runtime::Runtime::new().expect("a runtime"), std::sync::Barrier::new(DAEMONS));
        for path in &paths {
            let start = || {
                let config = ServerConfig::without_tls().with_unix_socket(path).build().expect("valid");
                together.wait();
                runtime.block_on(serve(config, ids)).ok()
            };
            let servers = std::thread::scope(|scope| {
                [(); DAEMONS].map(|()| scope.spawn(start)).map(|daemon| daemon.join().expect("no panic"))
            });
            assert_eq!(servers.iter().flatten().count(), 1);
        }
    }

    #[tokio::test]
    async fn mode_replaces_that_of_an_earlier_socket_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("socket");
        for mode in [0o666, 0o600] {
            let config = ServerConfig::without_tls().with_unix_socket(&path).with_unix_socket_mode(mode);
            let server = serve(config.build().expect("valid"), ids).await.expect("a server");
            assert_eq!(fs::metadata(&path).expect("a file").mode() & 0o777, mode);
            server.shutdown_now().await;
        }
    }

    #[cfg(feature = "config")]
    #[tokio::test]
    async fn mode_in_a_file_is_octal_in_every_spelling() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("rpcnet.toml");
        for (number, mode) in ["640", "0o640", "\"0640\"", "\"640\""].into_iter().enumerate() {
            let settings =
                format!("[server]\nwithout_tls = true\nunix_socket = \"s{number}\"\nunix_socket_mode = {mode}");
            fs::write(&file, settings).expect("a file");
            let config = ServerConfig::from_file(&file).expect("valid").build().expect("valid");
            let _server = serve(config, ids).await.expect("a server");
            assert_eq!(fs::metadata(folder.path().join(format!("s{number}"))).expect("a file").mode() & 0o777, 0o640);
        }
    }
}
