//! Gateways to remote servers.

use std::time::Duration;

use rpcnet::{Client, ClientConfig, Server, ServerConfig};
use rpcnet_cluster::{ClusterClient, StaticWorkers, WorkerInfo};
use tonic::Code;

use crate::{TestResult, client::*, shop::*, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_and_streams_outlast_their_worker() -> TestResult {
    for (method, text, expected) in [("Echo", "wait", &["wait"][..]), ("Count", "", &["a", "b", "wait", "c"])] {
        let config = ServerConfig::development().build()?;
        let mut workers = [serve(config.clone()).await?, serve(config).await?];
        let source = StaticWorkers::new(workers.iter().map(|(server, _)| WorkerInfo::at(server.local_addr())));
        let cluster = ClusterClient::new(source, ClientConfig::development().build()?);
        let channel = cluster.channel("");
        let gateway = builder(channel.clone()).with_service(ShopServer::forward).start(ANY_PORT).await?;
        let client = Http2::connect(gateway.local_addr()).await?;
        until(|| channel.connected_count() == 2).await?;
        assert!(client.is_serving("shop.Shop").await?);

        let answer = client.call(method, text);
        let is_waiting = |(_, shop): &(Server, MyShop)| shop.log.lock().iter().any(|text| text == "wait");
        until(|| workers.iter().any(is_waiting)).await?;
        workers.sort_by_key(is_waiting);
        let [(spare, spare_shop), (busy, _)] = workers;
        spare_shop.release();
        busy.shutdown_now().await;
        let mut answer = answer.await?;
        for text in expected {
            assert_eq!(answer.text().await?, *text);
        }
        assert_eq!((answer.next().await?, answer.code().await?), (None, Code::Ok));

        let (_upload, cut) = client.open("Chat", &[]);
        let mut cut = cut.await?;
        spare.shutdown_now().await;
        assert_eq!(cut.code().await?, Code::Unavailable);
        assert!(!cut.trailers["grpc-message"].to_str()?.contains("127.0.0.1"));
        until(|| channel.connected_count() == 0).await?;
        assert!(!client.is_serving("").await?);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn default_timeout_reaches_a_remote_server() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).service(ShopServer::new(MyShop::default()));
    let server = server.reflection().start().await?;
    let channel = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let gateway = builder(channel).with_default_timeout(Duration::from_secs(1200));
    let gateway = gateway.start(ANY_PORT).await?;
    let client = Http2::connect(gateway.local_addr()).await?;
    assert_eq!(client.call("Echo", "minutes").await?.text().await?, "20");
    Ok(())
}
