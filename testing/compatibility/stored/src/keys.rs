//! Cluster keys, identity keys and TLS certificates.

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, RpcError, Server, ServerConfig};
use rpcnet_cluster::{ClusterConfig, ClusterKey, ClusterMembership};

use crate::{TestResult, path, read};

#[test]
fn cluster_keys_keep_their_bytes_and_ids() -> TestResult {
    for (file, id) in [("5fea051/cluster.key", 0x7e35), ("642d6944/cluster.key", 0x055a)] {
        let text = read(file)?;
        let key: ClusterKey = text.parse()?;
        assert_eq!((&*key.to_hex(), key.id().to_bits()), (text.trim(), id), "{file}");
    }
    Ok(())
}

// With another public key, the other members would reject the node after an upgrade.
#[tokio::test]
async fn an_identity_key_keeps_its_public_key() -> TestResult {
    let config = ClusterConfig::builder().with_node_id("worker-7").with_gossip_port(0);
    let node = ClusterMembership::new(config.with_identity_key(read("642d6944/identity.key")?).build()?).await?;
    let record = format!("{:?}", node.view().local());
    assert!(record.contains("identity_key: PublicKey(6486fa70..)"), "{record}");
    Ok(())
}

#[tokio::test]
async fn certificates_authenticate_server_and_client() -> TestResult {
    let config = ServerConfig::builder()
        .with_cert_and_key(path("5fea051/server.pem"), path("5fea051/server-key.pem"))
        .with_client_ca_cert(path("642d6944/client.pem"))
        .with_allowed_clients(["spiffe://test/client"]);
    let echo = |request: Bytes| async { Ok::<_, RpcError>(request) };
    let server = Server::builder(config.build()?).register("echo", echo).start().await?;
    let config = ClientConfig::builder()
        .with_ca_cert(path("5fea051/ca.pem"))
        .with_cert_and_key(path("642d6944/client.pem"), path("642d6944/client-key.pem"));
    let client = Client::connect(server.local_addr(), config.build()?).await?;
    assert_eq!(client.call("echo", "hello").await?, "hello");
    Ok(())
}
