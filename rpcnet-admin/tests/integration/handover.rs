//! Tests that the admin endpoint moves to the process that takes over the server's port.

use std::net::{Ipv4Addr, SocketAddr};

use rpcnet::{Server, ServerConfig};
use rpcnet_admin::Admin;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn endpoint_moves_to_the_process_that_takes_over_the_port() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let config = || ServerConfig::development().with_handover_socket(directory.path().join("handover.sock"));
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));

    let old = Server::builder(config().build()?).start().await?;
    let old_admin = Admin::builder().with_bind_addr(any).with_server(old.monitor()).start().await?;
    let new = Server::builder(config().with_bind_addr(old.local_addr()).build()?).start().await?;
    let new_admin = Admin::builder().with_bind_addr(old_admin.local_addr()).with_server(new.monitor()).start().await?;
    assert_eq!(new_admin.local_addr(), old_admin.local_addr());
    Ok(())
}
