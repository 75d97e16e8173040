//! The class of an application error decides whether a call moves, and whether its worker has failed.

use std::{error::Error, time::Duration};

use rpcnet::{CallError, ClassifiedError, ErrorClass, Server, prelude::*, stream};
use rpcnet_cluster::{ClusterChannel, ClusterClient, LoadBalancingStrategy, StaticWorkers};
use serde::{Deserialize, Serialize};

use crate::common::network;

type TestResult<T = ()> = Result<T, Box<dyn Error>>;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum ShopError {
    Unknown,
    NoDatabase,
}

impl ClassifiedError for ShopError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::Unknown => ErrorClass::NotFound,
            Self::NoDatabase => ErrorClass::Unavailable,
        }
    }
}

#[rpcnet::service]
trait Shop {
    #[rpc(idempotent)]
    async fn price(&self) -> Result<u32, ShopError>;
    #[rpc(idempotent)]
    async fn prices(&self) -> Result<impl Stream<Item = Result<u32, ShopError>>, ShopError>;
    async fn order(&self) -> Result<u32, ShopError>;
    async fn report(&self) -> Result<u32, ShopError>;
}

struct Worker(Result<u32, ShopError>);

impl Shop for Worker {
    async fn price(&self) -> Result<u32, ShopError> {
        self.0
    }

    async fn prices(&self) -> Result<impl Stream<Item = Result<u32, ShopError>>, ShopError> {
        self.0.map(|price| stream::iter([Ok(price)]))
    }

    async fn order(&self) -> Result<u32, ShopError> {
        self.0
    }

    async fn report(&self) -> Result<u32, ShopError> {
        tokio::time::sleep(Duration::from_millis(500)).await;
        self.0
    }
}

async fn start(
    results: &[Result<u32, ShopError>],
) -> TestResult<(ShopClient<ClusterChannel>, ClusterClient, Vec<Server>)> {
    let mut servers = Vec::new();
    for result in results {
        let server = Server::builder(network::server().build()?).service(ShopServer::new(Worker(*result)));
        servers.push(server.start().await?);
    }
    let workers: StaticWorkers = servers.iter().map(Server::local_addr).collect();
    let cluster = ClusterClient::builder(workers, network::client().build()?);
    let cluster = cluster.with_strategy(LoadBalancingStrategy::RoundRobin).start();
    let channel = cluster.channel("");
    channel.wait_for_workers(results.len()).await?;
    Ok((ShopClient::new(channel), cluster, servers))
}

#[test]
fn idempotent_calls_move_away_from_an_unavailable_worker() -> TestResult {
    network::run(async {
        let (client, _cluster, _servers) = start(&[Err(ShopError::NoDatabase), Ok(7)]).await?;
        for _ in 0..2 {
            assert_eq!(client.price().await?, 7);
        }
        for _ in 0..2 {
            assert_eq!(client.prices().await?.next().await.ok_or("no item")??, 7);
        }
        Ok(())
    })
}

#[test]
fn the_caller_gets_the_typed_error_if_all_workers_are_unavailable() -> TestResult {
    network::run(async {
        let (client, _cluster, _servers) = start(&[Err(ShopError::NoDatabase); 2]).await?;
        assert!(matches!(client.price().await, Err(CallError::Application(ShopError::NoDatabase))));
        assert!(matches!(client.prices().await, Err(CallError::Application(ShopError::NoDatabase))));
        Ok(())
    })
}

#[test]
fn only_errors_that_blame_the_worker_eject_it() -> TestResult {
    network::run(async {
        for (error, failures, healthy) in [(ShopError::NoDatabase, 5, 1), (ShopError::Unknown, 10, 2)] {
            let (client, cluster, _servers) = start(&[Err(error), Ok(7)]).await?;
            let mut failed = 0;
            for _ in 0..20 {
                failed += u32::from(client.order().await.is_err());
            }
            assert_eq!(failed, failures, "{error:?}");
            assert_eq!(cluster.all_workers().iter().filter(|worker| worker.is_healthy()).count(), healthy, "{error:?}");
        }
        Ok(())
    })
}

#[test]
fn a_deadline_that_no_worker_could_meet_ejects_none() -> TestResult {
    network::run(async {
        let (client, cluster, _servers) = start(&[Ok(7)]).await?;
        client.report().await?;
        for _ in 0..8 {
            client.with_timeout(Duration::from_millis(5)).report().await.expect_err("too little time");
        }
        assert!(cluster.all_workers()[0].is_healthy());
        Ok(())
    })
}
