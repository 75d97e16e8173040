use tokio::time::sleep;

use super::*;
use crate::{ClientConfig, Identity, Server, ServerConfig};

#[tokio::test]
async fn asking_for_the_close_reason_does_not_keep_a_connection_alive() {
    const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
    let identity = Identity::self_signed(["localhost"]).expect("an identity");
    let config = ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone());
    let server = Server::builder(config.build().expect("valid")).start().await.expect("a server");
    let config = ClientConfig::trusting(&identity).with_idle_timeout(IDLE_TIMEOUT).with_keep_alive_interval(None);
    let config = config.build().expect("valid");
    let (connection, _acceptor) = connect(server.local_addr(), "localhost", &config).await.expect("a connection");
    // If the connection stays alive, the server closes it later, because it sends no hello.
    let reason = loop {
        match connection.close_reason() {
            Some(reason) => break reason,
            None => sleep(IDLE_TIMEOUT / 20).await,
        }
    };
    assert!(reason.to_string().contains("idle timeout"), "{reason}");
}
