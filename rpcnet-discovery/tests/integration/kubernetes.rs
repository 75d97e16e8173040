//! Tests of EndpointSlices with a stand-in for the Kubernetes API server, which implements lists and watches as
//! <https://kubernetes.io/docs/reference/using-api/api-concepts/#efficient-detection-of-changes> describes them.

use std::{collections::BTreeMap, io, net::SocketAddr, sync::Arc, time::Duration};

use rpcnet_cluster::{WorkerInfo, WorkerSink, WorkerSource};
use rpcnet_discovery::KubernetesWorkers;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufStream},
    net::{TcpListener, TcpStream},
    sync::watch,
    time::timeout,
};

#[tokio::test]
async fn follows_the_pods_of_a_service() {
    let api = ApiServer::start().await;
    api.set("a", &[("one", "10.0.0.1", true)]);
    let mut workers = Workers::of(&api);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    api.set("b", &[("two", "10.0.0.2", true)]);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443", "two 10.0.0.2:7443"]);
    api.set("a", &[("one", "10.0.0.1", false), ("three", "10.0.0.3", true)]);
    assert_eq!(workers.next().await, ["three 10.0.0.3:7443", "two 10.0.0.2:7443"]);
    api.delete("b");
    assert_eq!(workers.next().await, ["three 10.0.0.3:7443"]);
    assert_eq!(api.requests("list"), 1);
}

#[tokio::test]
async fn watches_continue_from_the_last_bookmark() {
    let api = ApiServer::start().await;
    api.set("a", &[("one", "10.0.0.1", true)]);
    let mut workers = Workers::of(&api);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443"]);
    within(api.wait_for("watch from 1", 1)).await;
    // Other objects have changed. This raises the version, but causes no events in this watch.
    api.change(|state| state.version = 100);
    api.send_bookmark();
    api.forget_changes();
    api.end_watches();
    within(api.wait_for("watch from 100", 1)).await;
    api.set("a", &[("two", "10.0.0.2", true)]);
    assert_eq!(workers.next().await, ["two 10.0.0.2:7443"]);
    assert_eq!(api.requests("list"), 1);
}

#[tokio::test]
async fn lists_endpoint_slices_again_if_the_resource_version_has_expired() {
    let api = ApiServer::start().await;
    api.set("a", &[("one", "10.0.0.1", true)]);
    api.set("b", &[("two", "10.0.0.2", true)]);
    let mut workers = Workers::of(&api);
    assert_eq!(workers.next().await, ["one 10.0.0.1:7443", "two 10.0.0.2:7443"]);
    within(api.wait_for("watch from 2", 1)).await;
    api.set_reachable(false);
    api.delete("a");
    api.forget_changes();
    within(api.wait_for("refused", 3)).await;
    assert!(!workers.0.has_changed().expect("the source runs"), "the last known workers remain");
    api.set_reachable(true);
    assert_eq!(workers.next().await, ["two 10.0.0.2:7443"]);
    assert_eq!((api.requests("watch from 2"), api.requests("list")), (2, 2));
}

#[tokio::test]
async fn lists_endpoint_slices_again_after_an_error_in_a_watch() {
    let api = ApiServer::start().await;
    api.set("a", &[("one", "10.0.0.1", true)]);
    let _workers = Workers::of(&api);
    within(api.wait_for("watch from 1", 1)).await;
    let status = json!({"kind": "Status", "status": "Failure", "reason": "InternalError", "code": 500});
    api.change(|state| state.changes.push((state.version, json!({"type": "ERROR", "object": status}))));
    within(api.wait_for("list", 2)).await;
}

/// The workers that a source reports.
struct Workers(watch::Receiver<Option<Vec<WorkerInfo>>>);

impl Workers {
    fn of(api: &ApiServer) -> Self {
        let (updates, known) = WorkerSink::channel();
        let source = KubernetesWorkers::new("workers", "calls").with_api_proxy(format!("http://{}", api.addr));
        tokio::spawn(source.run(updates));
        Self(known)
    }

    /// Waits for a change, and returns the name and address of each worker.
    async fn next(&mut self) -> Vec<String> {
        within(self.0.changed()).await.expect("the source runs");
        let workers = self.0.borrow_and_update();
        workers.iter().flatten().map(|worker| format!("{} {}", worker.id, worker.addr)).collect()
    }
}

async fn within<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(30), future).await.expect("it takes too long")
}

/// A stand-in for the Kubernetes API server, with the EndpointSlices of one service.
struct ApiServer {
    addr: SocketAddr,
    state: Arc<watch::Sender<State>>,
}

#[derive(Default)]
struct State {
    version: u64,
    slices: BTreeMap<String, Value>,
    /// The events that watches receive, each with its version.
    changes: Vec<(u64, Value)>,
    /// The oldest version from which a watch can continue.
    oldest: u64,
    /// Incremented to end all watches.
    watches_ended: u32,
    is_unreachable: bool,
    requests: Vec<String>,
}

impl ApiServer {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let (addr, state) = (listener.local_addr().expect("it is bound"), Arc::new(watch::Sender::default()));
        let server = Self { addr, state: Arc::clone(&state) };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&state)));
            }
        });
        server
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(change);
    }

    /// Adds or replaces a slice with pods: their names, addresses, and whether they are ready.
    fn set(&self, name: &str, pods: &[(&str, &str, bool)]) {
        let endpoint = |(pod, addr, ready): &(&str, &str, bool)| json!({"addresses": [addr], "conditions": {"ready": ready}, "targetRef": {"kind": "Pod", "name": pod}});
        let endpoints: Vec<_> = pods.iter().map(endpoint).collect();
        self.change(|state| {
            state.version += 1;
            let slice = json!({
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": {"name": name, "namespace": "default", "resourceVersion": state.version.to_string()},
                "addressType": "IPv4",
                "endpoints": endpoints,
                "ports": [{"name": "calls", "port": 7443, "protocol": "UDP"}],
            });
            let before = state.slices.insert(name.to_owned(), slice.clone());
            let event = if before.is_some() { "MODIFIED" } else { "ADDED" };
            state.changes.push((state.version, json!({"type": event, "object": slice})));
        });
    }

    fn delete(&self, name: &str) {
        self.change(|state| {
            state.version += 1;
            let mut slice = state.slices.remove(name).expect("it exists");
            slice["metadata"]["resourceVersion"] = state.version.to_string().into();
            state.changes.push((state.version, json!({"type": "DELETED", "object": slice})));
        });
    }

    fn send_bookmark(&self) {
        self.change(|state| {
            let metadata = json!({"resourceVersion": state.version.to_string()});
            let object = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata});
            state.changes.push((state.version, json!({"type": "BOOKMARK", "object": object})));
        });
    }

    /// Makes watches from earlier versions fail.
    fn forget_changes(&self) {
        self.change(|state| state.oldest = state.version);
    }

    /// Ends all watches, after they have sent all changes.
    fn end_watches(&self) {
        self.change(|state| state.watches_ended += 1);
    }

    fn set_reachable(&self, reachable: bool) {
        self.change(|state| state.is_unreachable = !reachable);
    }

    fn requests(&self, kind: &str) -> usize {
        count(&self.state.borrow(), kind)
    }

    async fn wait_for(&self, kind: &str, requests: usize) {
        let mut state = self.state.subscribe();
        state.wait_for(|state| count(state, kind) >= requests).await.expect("the server runs");
    }
}

fn count(state: &State, kind: &str) -> usize {
    state.requests.iter().filter(|request| *request == kind).count()
}

/// Serves the requests of one connection.
async fn serve(stream: TcpStream, state: Arc<watch::Sender<State>>) -> io::Result<()> {
    let mut stream = BufStream::new(stream);
    loop {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if stream.read_until(b'\n', &mut head).await? == 0 {
                return Ok(());
            }
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        let path = head.split(' ').nth(1).expect("a path");
        let (path, query) = path.split_once('?').expect("a query");
        assert_eq!(path, "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices");
        assert!(query.contains("labelSelector=kubernetes.io%2Fservice-name%3Dworkers"), "{query}");
        let log = |request: String| state.send_modify(|state| state.requests.push(request));
        if state.borrow().is_unreachable {
            log("refused".to_owned());
            return Ok(());
        }
        let Some(version) = query.split('&').find_map(|pair| pair.strip_prefix("resourceVersion=")) else {
            log("list".to_owned());
            let list = {
                let state = state.borrow();
                let (version, items) = (state.version.to_string(), state.slices.values().collect::<Vec<_>>());
                let metadata = json!({"resourceVersion": version});
                json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSliceList", "metadata": metadata, "items": items})
            };
            respond(&mut stream, &list).await?;
            continue;
        };
        assert!(query.contains("watch=true") && query.contains("allowWatchBookmarks=true"), "{query}");
        let watched = state.subscribe();
        log(format!("watch from {version}"));
        stream
            .write_all(b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n")
            .await?;
        if send_changes(&mut stream, watched, version.parse().expect("a number")).await?.is_none() {
            return Ok(());
        }
        stream.write_all(b"0\r\n\r\n").await?;
        stream.flush().await?;
    }
}

async fn respond(stream: &mut BufStream<TcpStream>, body: &Value) -> io::Result<()> {
    let body = body.to_string();
    let head = format!("HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n", body.len());
    stream.write_all(head.as_bytes()).await?;
    stream.write_all(body.as_bytes()).await?;
    stream.flush().await
}

/// Sends the changes since a version until the watch ends. Returns `None` if the connection is lost instead.
async fn send_changes(
    stream: &mut BufStream<TcpStream>,
    mut state: watch::Receiver<State>,
    version: u64,
) -> io::Result<Option<()>> {
    let watches_ended = state.borrow().watches_ended;
    let mut sent = None;
    loop {
        let (events, is_over) = {
            let state = state.borrow_and_update();
            if state.is_unreachable {
                return Ok(None);
            }
            if sent.is_none() && version < state.oldest {
                let status = json!({"kind": "Status", "status": "Failure", "reason": "Expired", "code": 410});
                (vec![json!({"type": "ERROR", "object": status})], true)
            } else {
                let first = sent.unwrap_or_else(|| state.changes.partition_point(|(at, _)| *at <= version));
                sent = Some(state.changes.len());
                let events = state.changes[first..].iter().map(|(_, event)| event.clone()).collect();
                (events, state.watches_ended != watches_ended)
            }
        };
        for event in events {
            let line = format!("{event}\n");
            stream.write_all(format!("{:x}\r\n{line}\r\n", line.len()).as_bytes()).await?;
        }
        stream.flush().await?;
        if is_over {
            return Ok(Some(()));
        }
        if state.changed().await.is_err() {
            return Ok(None);
        }
    }
}
