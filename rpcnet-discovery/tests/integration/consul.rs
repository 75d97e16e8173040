//! Tests with a Consul agent, which conda-forge's package `consul` contains. Run them with `--ignored`.

use std::process::Command;

use rpcnet_discovery::SrvWorkers;
use serde_json::json;

use crate::common::{Process, Workers, http, no_worker_error, reserved_addr, until_ok};

/// Over UDP, Consul responds with a random part of the instances, and does not mark the response as truncated.
#[tokio::test]
#[ignore = "needs the program `consul`"]
async fn finds_all_instances_of_a_service() {
    let [dns, api, server, gossip] = [(); 4].map(|()| reserved_addr());
    let (ip, ports) = (dns.ip().to_string(), [dns, api, server, gossip].map(|addr| addr.port()));
    let ports = format!("dns={},http={},server={},serf_lan={}", ports[0], ports[1], ports[2], ports[3]);
    let mut consul = Command::new("consul");
    consul.args(["agent", "-dev", "-bind", &ip, "-client", &ip, "-hcl", "disable_update_check=true"]);
    let _consul = Process::start(consul.args(["-hcl", &format!("ports{{{ports},serf_wan=-1,grpc=-1}}")]));
    for number in 1..=40 {
        let service = json!({"Service": "my_workers", "Address": format!("10.0.0.{number}"), "Port": 7443});
        let instance = json!({"Node": format!("node{number}"), "Address": "10.1.0.1", "Service": service});
        until_ok(async || http(api, "PUT /v1/catalog/register", &instance.to_string()).await).await;
    }
    let source = |name| SrvWorkers::new(name).expect("a valid name").with_name_servers([dns]);
    assert_eq!(Workers::of(source("my_workers.service.consul")).next().await.len(), 40);
    let error = no_worker_error(source("misspelled.service.consul")).await;
    assert!(error.contains("cannot get the SRV records of misspelled.service.consul"), "{error}");
}
