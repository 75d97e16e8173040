//! Tests of streaming calls over a cluster.

use super::workers::{WorkClient, Worker, client_config, connected, listed, serve_plain};
use crate::common::{network, within};
use futures::TryStreamExt;
use rpcnet::{CallError, ErrorKind, Executed, Server, prelude::*};
use rpcnet_cluster::{ClusterChannel, ClusterClient};

async fn pair() -> ([(Worker, Server); 2], ClusterClient, WorkClient<ClusterChannel>) {
    let [one, two] = ["one", "two"].map(Worker::new);
    let pair = [(one.clone(), serve_plain(&one).await), (two.clone(), serve_plain(&two).await)];
    let cluster = ClusterClient::new(listed(pair.iter().map(|(worker, server)| (worker, server))), client_config());
    let client = connected(&cluster, "", 2).await;
    (pair, cluster, client)
}

#[test]
fn all_kinds_of_streams_work() {
    network::run(async {
        let (_pair, _cluster, client) = pair().await;
        let counted: Vec<_> = client.count(5).await.expect("the stream starts").take(3).collect().await;
        let numbers: Vec<_> = counted.into_iter().map(|item| item.expect("a number").1).collect();
        assert_eq!(numbers, [5, 6, 7]);
        assert_eq!(client.sum(rpcnet::stream::iter(0..10)).await.expect("a sum"), 45);
        let doubled: Vec<_> =
            client.double(rpcnet::stream::iter(0..3)).await.expect("the stream starts").collect().await;
        assert_eq!(doubled.into_iter().map(|item| item.expect("a number")).collect::<Vec<_>>(), [0, 2, 4]);
    });
}

#[test]
fn stream_can_be_resumed_at_another_worker_without_losing_items() {
    network::run(async {
        let (pair, _cluster, client) = pair().await;
        let (mut read, mut served) = (Vec::new(), Vec::<String>::new());
        while served.len() < 2 {
            let Ok(mut items) = client.count(read.len() as u64).await else {
                assert!(!read.is_empty(), "only the second call may fail");
                continue;
            };
            loop {
                match within("an item", items.next()).await.expect("the stream is endless") {
                    Ok((name, number)) => {
                        read.push(number);
                        if served.last() != Some(&name) {
                            served.push(name);
                        }
                        if served.len() == 2 {
                            break;
                        }
                        if read.len() == 100 {
                            let (_, server) =
                                pair.iter().find(|(worker, _)| served[0] == worker.id().as_str()).expect("one");
                            within("the server to stop", server.shutdown_now()).await;
                        }
                    }
                    Err(CallError::Rpc(error)) => {
                        assert_eq!(error.executed(), Executed::Yes);
                        assert!(
                            matches!(error.kind(), ErrorKind::Connection | ErrorKind::Stream | ErrorKind::Truncated),
                            "{error:?}"
                        );
                        assert_eq!(error.worker(), served.last().map(String::as_str), "{error}");
                        break;
                    }
                    Err(error) => panic!("{error}"),
                }
            }
        }
        assert_eq!(read, (0..read.len() as u64).collect::<Vec<_>>());
    });
}

#[test]
fn refused_stream_is_started_at_another_worker() {
    network::run(async {
        let (pair, _cluster, client) = pair().await;
        // The first worker refuses streams while it drains, even if the client has not received its go-away message.
        let ((), ()) = tokio::join!(pair[0].1.shutdown_now(), async {
            for _ in 0..20 {
                let mut items = client.count(0).await.expect("it begins at the other");
                assert_eq!(items.next().await.expect("an item").expect("a number"), ("two".to_owned(), 0));
            }
        });
    });
}

#[tokio::test(flavor = "current_thread")]
async fn draining_workers_serve_streams_of_clients_that_have_not_read_the_go_away() {
    let (pair, _cluster, client) = pair().await;
    // The client's tasks share the thread, so they can't read the go-away message before these calls are sent. Outside a
    // task, a call would first let them read.
    let calls = tokio::spawn(async move {
        pair.iter().for_each(|(_, server)| server.start_draining());
        let (sum, doubled) = tokio::join!(client.sum(rpcnet::stream::iter(0..10)), async {
            client.double(rpcnet::stream::iter(0..3)).await?.try_collect::<Vec<_>>().await
        });
        assert_eq!(sum.expect("a sum"), 45);
        assert_eq!(doubled.expect("a complete stream"), [0, 2, 4]);
    });
    calls.await.expect("no panic");
}

#[test]
fn streams_count_as_calls_in_flight() {
    network::run(async {
        let (_pair, cluster, client) = pair().await;
        let streams =
            [client.count(0).await.expect("the stream starts"), client.count(0).await.expect("the stream starts")];
        let under_way = || cluster.all_workers().iter().map(|worker| worker.in_flight()).sum::<usize>();
        assert_eq!(under_way(), 2);
        drop(streams);
        assert_eq!(under_way(), 0);
    });
}
