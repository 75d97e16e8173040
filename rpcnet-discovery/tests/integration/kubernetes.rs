//! Tests with Kubernetes' API server and its controller for EndpointSlices. They need `etcd`, and conda-forge's
//! packages `kubernetes-server` and `kubernetes-client`. Run them with `--ignored`.

use std::{fs, net::SocketAddr, process::Command};

use rpcnet_discovery::KubernetesWorkers;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::{EtcdServer, Process, Workers, http, no_worker_error, reserved_addr, until_ok};

const API: &str = "/api/v1/namespaces/default";

/// One test, because the servers take several seconds to start.
#[tokio::test]
#[ignore = "needs the programs of Kubernetes"]
async fn follows_the_pods_of_a_service() {
    let mut cluster = Cluster::start().await;
    let node = json!({"metadata": {"name": "node", "labels": {"topology.kubernetes.io/zone": "eu"}}});
    cluster.send("POST /api/v1/nodes", node).await;
    let spec = json!({"selector": {"app": "worker"}, "ports": [{"name": "calls", "port": 7443, "protocol": "UDP"}]});
    cluster.send(&format!("POST {API}/services"), json!({"metadata": {"name": "workers"}, "spec": spec})).await;
    let (source_addr, mut source_proxy) = (reserved_addr(), None);
    source_proxy.replace(cluster.proxy(source_addr).await);
    let source = |service, port| KubernetesWorkers::new(service, port).with_api_proxy(format!("http://{source_addr}"));
    let mut workers = Workers::of(source("workers", "calls"));
    assert_eq!(workers.next().await, [""; 0]);

    cluster.add_pod("one", "10.0.0.1").await;
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    assert_eq!(workers.0.borrow().as_ref().expect("a report")[0].tags.get("zone"), Some("eu"));
    cluster.add_pod("two", "10.0.0.2").await;
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443", "two 10.0.0.2:7443"]);
    cluster.send(&format!("PATCH {API}/pods/one/status"), json!({"status": {"conditions": ready("False")}})).await;
    assert_eq!(workers.next().await, ["two 10.0.0.2:7443"]);

    let error = no_worker_error(source("wrokers", "calls")).await;
    assert!(error.contains("the service does not exist"), "{error}");
    let error = no_worker_error(source("workers", "cals")).await;
    assert!(error.contains("no TCP or UDP port with this name"), "{error}");

    // A restarted API server no longer has the changes that the source has missed.
    source_proxy.take();
    let mut direct = Workers::of(source("workers", "calls").with_api_proxy(format!("http://{}", cluster.admin)));
    cluster.add_pod("three", "10.0.0.3").await;
    while direct.next().await.len() < 2 {}
    cluster.restart_api_server().await;
    assert!(!workers.0.has_changed().expect("the source runs"), "the last known workers remain");
    source_proxy.replace(cluster.proxy(source_addr).await);
    assert_eq!(workers.next().await, ["three 10.0.0.3:7443", "two 10.0.0.2:7443"]);

    // Without a kubelet, the pod stays terminating.
    cluster.send(&format!("DELETE {API}/pods/two"), json!({})).await;
    workers.next().await;
    assert!(workers.0.borrow().as_ref().expect("a report")[1].draining);
}

fn ready(status: &str) -> Value {
    json!([{"type": "Ready", "status": status}])
}

/// A control plane without nodes.
struct Cluster {
    /// The address of a proxy that adds an administrator's token to requests.
    admin: SocketAddr,
    api_command: Command,
    api_server: Option<Process>,
    others: Vec<Process>,
    files: TempDir,
    _etcd: EtcdServer,
}

impl Cluster {
    async fn start() -> Self {
        let (etcd, files, api) = (EtcdServer::start(), TempDir::new().expect("space for a directory"), reserved_addr());
        let identity = rcgen::generate_simple_self_signed([api.ip().to_string()]).expect("random bytes");
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": format!("https://{api}"), "certificate-authority": "cert.pem"}}],
            "users": [{"name": "test", "user": {"token": "token"}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        });
        for (name, text) in [
            ("cert.pem", identity.cert.pem()),
            ("key.pem", identity.signing_key.serialize_pem()),
            ("tokens.csv", "token,admin,1,system:masters".to_owned()),
            ("admin.conf", config.to_string()),
        ] {
            fs::write(files.path().join(name), text).expect("space for a file");
        }
        let (ip, port, store) = (api.ip(), api.port(), etcd.client);
        let mut api_command = command(
            &files,
            &format!(
                "kube-apiserver --etcd-servers=http://{store} --bind-address={ip} --advertise-address={ip} \
             --secure-port={port} --endpoint-reconciler-type=none --tls-cert-file=cert.pem \
             --tls-private-key-file=key.pem --token-auth-file=tokens.csv --authorization-mode=RBAC \
             --service-account-issuer=https://{api} --service-account-key-file=cert.pem \
             --service-account-signing-key-file=key.pem --service-cluster-ip-range=10.96.0.0/16 \
             --disable-admission-plugins=ServiceAccount"
            ),
        );
        let api_server = Some(Process::start(&mut api_command));
        let mut cluster =
            Self { admin: reserved_addr(), api_command, api_server, others: Vec::new(), files, _etcd: etcd };
        cluster.others.push(cluster.proxy(cluster.admin).await);
        let controller = "kube-controller-manager --kubeconfig=admin.conf --secure-port=0 --leader-elect=false \
                          --controllers=endpointslice";
        cluster.others.push(Process::start(&mut command(&cluster.files, controller)));
        cluster
    }

    /// Starts a proxy, and waits until the API server is ready.
    async fn proxy(&self, addr: SocketAddr) -> Process {
        let (ip, port) = (addr.ip(), addr.port());
        let line = format!("kubectl proxy --kubeconfig=admin.conf --address={ip} --port={port} --accept-hosts=.*");
        let proxy = Process::start(&mut command(&self.files, &line));
        until_ready(addr).await;
        proxy
    }

    async fn restart_api_server(&mut self) {
        self.api_server = None;
        self.api_server = Some(Process::start(&mut self.api_command));
        until_ready(self.admin).await;
    }

    async fn send(&self, request: &str, body: Value) {
        http(self.admin, request, &body.to_string()).await.expect("the request is accepted");
    }

    /// Adds a pod, and reports it as ready, as a kubelet would.
    async fn add_pod(&self, name: &str, ip: &str) {
        let spec = json!({"nodeName": "node", "containers": [{"name": "worker", "image": "worker"}]});
        let pod = json!({"metadata": {"name": name, "labels": {"app": "worker"}}, "spec": spec});
        self.send(&format!("POST {API}/pods"), pod).await;
        let status = json!({"phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}], "conditions": ready("True")});
        self.send(&format!("PATCH {API}/pods/{name}/status"), json!({"status": status})).await;
    }
}

async fn until_ready(proxy: SocketAddr) {
    for path in ["/readyz", API] {
        until_ok(async || http(proxy, &format!("GET {path}"), "").await).await;
    }
}

fn command(directory: &TempDir, line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().expect("a program"));
    command.args(words).current_dir(directory.path());
    command
}
