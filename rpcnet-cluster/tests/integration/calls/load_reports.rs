//! Tests of the load reports that workers attach to their responses.

use rpcnet_cluster::ClusterClient;

use super::workers::{Worker, client_config, connected, listed, serve_plain};
use crate::common::{network, until, within};

#[test]
fn responses_report_the_calls_of_other_clients() {
    network::run(async {
        const CALLS: usize = 5;
        let (busy, idle) = (Worker::new("busy"), Worker::new("idle"));
        let (busy_server, idle_server) = (serve_plain(&busy).await, serve_plain(&idle).await);

        let other = ClusterClient::new(listed([(&busy, &busy_server)]), client_config());
        let other = connected(&other, "", 1).await;
        let calls: Vec<_> = (0..CALLS)
            .map(|_| {
                let other = other.clone();
                tokio::spawn(async move { other.wait().await })
            })
            .collect();
        // The server may count a call only after the first poll of its handler.
        until("the calls to arrive", || busy.begun() == CALLS && busy_server.calls_in_flight() == CALLS).await;

        let cluster = ClusterClient::new(listed([(&busy, &busy_server), (&idle, &idle_server)]), client_config());
        let client = connected(&cluster, "", 2).await;
        let reported = || {
            cluster.all_workers().iter().map(|worker| (worker.id().clone(), worker.in_flight_from_others())).collect()
        };
        let at_busy: Vec<_> = reported();
        assert!(at_busy.iter().all(|(_, others)| *others == 0), "no worker has responded yet: {at_busy:?}");
        // Calls until both workers have responded.
        while busy.begun() == CALLS || idle.begun() == 0 {
            within("a response", client.name()).await.expect("it answers");
        }
        assert_eq!(reported(), [(busy.id(), CALLS), (idle.id(), 0)]);

        busy.release(CALLS);
        for call in calls {
            within("a response", call).await.expect("no panic").expect("it is let go");
        }
        while reported()[0].1 > 0 {
            within("a response", client.name()).await.expect("it answers");
        }
    });
}
