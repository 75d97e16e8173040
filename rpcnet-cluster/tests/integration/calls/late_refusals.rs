//! A handler that refuses its caller is no failure of the worker.

use std::error::Error;

use bytes::Bytes;
use rpcnet::{RpcError, Server};
use rpcnet_cluster::{ClusterClient, StaticWorkers};

use super::workers::client_config;
use crate::common::{network, within};

const WORKERS: usize = 3;
/// More failures in a row than it takes to eject a worker.
const CALLS: usize = 10;

#[test]
fn refusals_of_raw_handlers_eject_no_worker() -> Result<(), Box<dyn Error>> {
    network::run(async {
        let mut servers = Vec::new();
        for _ in 0..WORKERS {
            let refuse = |_| async { Err::<Bytes, _>(RpcError::permission_denied("guests may not")) };
            servers.push(Server::builder(network::server().build()?).register("get", refuse).start().await?);
        }
        let workers: StaticWorkers = servers.iter().map(Server::local_addr).collect();
        let cluster = ClusterClient::new(workers, client_config());
        within("connections", cluster.channel("").wait_for_workers(WORKERS)).await?;
        let channel = cluster.channel("").with_affinity("shop");
        for _ in 0..CALLS {
            channel.call("get", "").await.expect_err("a refusal");
        }
        assert_eq!(cluster.all_workers().iter().filter(|worker| worker.is_healthy()).count(), WORKERS);
        Ok(())
    })
}
