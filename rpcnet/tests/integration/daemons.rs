//! The listeners that a server is given, and the facts that its handlers learn about a caller.

use std::net::TcpListener;

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, Context, ErrorKind, Identity, PeerIdentity, RpcError, Server, ServerConfig};

/// Starts a server whose method `who` describes its caller.
async fn serve(config: ServerConfig, describe: fn(&PeerIdentity) -> Bytes) -> Result<Server, RpcError> {
    let who = move |_| async move {
        Ok(Context::current().and_then(|call| call.peer_identity().map(describe)).unwrap_or_default())
    };
    Server::builder(config).register("who", who).start().await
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

    use rpcnet::Target;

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
