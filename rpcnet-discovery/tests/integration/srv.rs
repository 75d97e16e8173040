//! Tests of SRV records with a DNS server in this process.

use std::{
    collections::HashMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
};

use hickory_resolver::proto::{
    op::{Message, ResponseCode},
    rr::{Name, RData, Record, RecordType, rdata::SRV},
};
use rpcnet::{ClientConfig, Server, ServerConfig};
use rpcnet_cluster::{ClusterClient, WorkerInfo, WorkerSink, WorkerSource};
use rpcnet_discovery::SrvWorkers;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, UdpSocket},
};

use crate::common::{Workers, within};

const SERVICE: &str = "_work._udp.workers.example.";

#[rpcnet::service]
trait Work {
    async fn name(&self) -> Result<String, String>;
}

struct Worker(&'static str);

impl Work for Worker {
    async fn name(&self) -> Result<String, String> {
        Ok(self.0.to_owned())
    }
}

#[tokio::test]
async fn clients_call_the_workers_with_the_lowest_priority() {
    let dns = DnsServer::start().await;
    let primary = serve("primary").await;
    let backup = serve("backup").await;
    let port = |server: &Server| server.local_addr().port();
    dns.set(SERVICE, [srv(10, port(&primary), "local.example."), srv(20, port(&backup), "local.example.")]);
    dns.set("local.example.", [address([127, 0, 0, 1])]);
    let config = ClientConfig::development().build().expect("a valid configuration");
    let cluster = ClusterClient::new(dns.workers(), config);
    let channel = cluster.channel("");
    within(channel.wait_for_workers(2)).await.expect("both workers are connected");
    let client = WorkClient::new(channel);
    for _ in 0..10 {
        assert_eq!(client.name().await.expect("a response"), "primary");
    }
    within(primary.shutdown_now()).await;
    assert_eq!(within(client.name()).await.expect("a response"), "backup");
}

#[tokio::test]
async fn follows_changes_and_keeps_the_workers_while_dns_fails() {
    let dns = DnsServer::start().await;
    dns.set(SERVICE, [srv(0, 1, "a.example.")]);
    dns.set("a.example.", [address([10, 0, 0, 1])]);
    let (updates, mut known) = WorkerSink::channel();
    let source = tokio::spawn(dns.workers().run(updates));
    let mut next = async || {
        within(known.changed()).await.expect("the source runs");
        addrs(known.borrow_and_update().as_deref())
    };
    assert_eq!(next().await, ["10.0.0.1:1"]);
    // At first, all lookups fail. Then only the address of `a.example` cannot be looked up, although its record still
    // exists.
    let queries = dns.queries();
    dns.clear();
    within(dns.wait_for_queries(queries + 2)).await;
    dns.set(SERVICE, [srv(0, 1, "a.example."), srv(0, 2, "b.example.")]);
    dns.set("b.example.", [address([10, 0, 0, 2])]);
    assert_eq!(next().await, ["10.0.0.1:1", "10.0.0.2:2"]);
    dns.set(SERVICE, [srv(0, 0, ".")]);
    assert_eq!(next().await, [""; 0]);
    source.abort();
}

#[tokio::test]
async fn targets_keep_their_addresses_while_only_ipv4_lookups_fail() {
    let dns = DnsServer::start().await;
    dns.set(SERVICE, [srv(0, 1, "a.example."), srv(0, 2, "b.example.")]);
    dns.set("a.example.", [address([10, 0, 0, 1])]);
    dns.set("b.example.", [address([10, 0, 0, 2])]);
    let (updates, mut known) = WorkerSink::channel();
    let source = tokio::spawn(dns.workers().run(updates));
    within(known.wait_for(|workers| addrs(workers.as_deref()).len() == 2)).await.expect("the source runs");
    dns.fail_for_ipv4("a.example.");
    dns.set(SERVICE, [srv(0, 1, "a.example."), srv(0, 2, "b.example."), srv(0, 3, "b.example.")]);
    within(known.changed()).await.expect("the source runs");
    assert_eq!(addrs(known.borrow().as_deref()), ["10.0.0.1:1", "10.0.0.2:2", "10.0.0.2:3"]);
    source.abort();
}

#[tokio::test]
async fn unresponsive_targets_do_not_delay_the_others_for_long() {
    let dns = DnsServer::start().await;
    dns.set(SERVICE, [srv(0, 1, "a.example."), srv(0, 2, "silent.example.")]);
    dns.set("a.example.", [address([10, 0, 0, 1])]);
    let (updates, mut known) = WorkerSink::channel();
    let source = tokio::spawn(dns.workers().run(updates));
    within(known.wait_for(|workers| addrs(workers.as_deref()) == ["10.0.0.1:1"])).await.expect("the source runs");
    source.abort();
}

/// The resolver has to use TCP, because a response over UDP has space for only about 20 workers.
#[tokio::test]
async fn finds_hundreds_of_workers() {
    let dns = DnsServer::start().await;
    dns.set(SERVICE, (1..=500).map(|port| srv(0, port, "a.example.")));
    dns.set("a.example.", [address([10, 0, 0, 1])]);
    let (updates, mut known) = WorkerSink::channel();
    let source = tokio::spawn(dns.workers().run(updates));
    within(known.wait_for(|workers| addrs(workers.as_deref()).len() == 500)).await.expect("the source runs");
    source.abort();
}

#[tokio::test]
async fn stops_looking_up_targets_when_there_are_too_many_workers() {
    let dns = DnsServer::start().await;
    let target = |number| format!("target-{number}.example.");
    // 30 ports at 500 addresses exceed the limit of 10,000 workers.
    let first = (1..=30).map(|port| srv(0, port, "a.example."));
    dns.set(SERVICE, first.chain((1..=200).map(|number| srv(0, 1, &target(number)))));
    dns.set("a.example.", (0..500_u16).map(u16::to_be_bytes).map(|[high, low]| address([10, 0, high, low])));
    (1..=200).for_each(|number| dns.set(&target(number), [address([10, 1, 0, 1])]));
    let (updates, mut known) = WorkerSink::channel();
    let source = tokio::spawn(dns.workers().run(updates));
    within(known.wait_for(|workers| addrs(workers.as_deref()).len() == 10_000)).await.expect("the source runs");
    // These are the lookups of the first target and of others that were resolved at the same time.
    assert!(dns.queries() < 200, "{} queries", dns.queries());
    source.abort();
}

#[tokio::test]
async fn finds_workers_with_a_server_that_has_only_udp() {
    let dns = DnsServer::start().await;
    dns.set(SERVICE, [srv(0, 1, "a.example.")]);
    dns.set("a.example.", [address([10, 0, 0, 1])]);
    let addr = crate::common::reserved_addr();
    tokio::spawn(serve_udp(UdpSocket::bind(addr).await.expect("a free port"), Arc::clone(&dns.zone)));
    let mut workers = Workers::of(dns.workers().with_name_servers([addr]));
    assert_eq!(workers.next().await, ["10.0.0.1:1 10.0.0.1:1"]);
}

async fn serve(name: &'static str) -> Server {
    let config = ServerConfig::development().build().expect("a valid configuration");
    Server::builder(config).service(WorkServer::new(Worker(name))).start().await.expect("a free port")
}

fn srv(priority: u16, port: u16, target: &str) -> RData {
    RData::SRV(SRV::new(priority, 1, port, Name::from_ascii(target).expect("a valid name")))
}

fn address(addr: [u8; 4]) -> RData {
    RData::A(Ipv4Addr::from(addr).into())
}

fn addrs(workers: Option<&[WorkerInfo]>) -> Vec<String> {
    workers.unwrap_or_default().iter().map(|worker| worker.addr.to_string()).collect()
}

/// A DNS server for UDP and TCP. It fails for unknown names, and does not respond for `silent.example`.
struct DnsServer {
    addr: SocketAddr,
    zone: Arc<Zone>,
}

#[derive(Default)]
struct Zone {
    records: Mutex<HashMap<Name, Vec<RData>>>,
    /// The name whose IPv4 addresses cannot be looked up.
    without_ipv4: Mutex<Option<Name>>,
    queries: tokio::sync::watch::Sender<usize>,
}

impl DnsServer {
    async fn start() -> Self {
        let (udp, tcp) = loop {
            let udp = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
            // Another program may use the same port for TCP.
            if let Ok(tcp) = TcpListener::bind(udp.local_addr().expect("it is bound")).await {
                break (udp, tcp);
            }
        };
        let server = Self { addr: udp.local_addr().expect("it is bound"), zone: Arc::default() };
        tokio::spawn(serve_udp(udp, Arc::clone(&server.zone)));
        tokio::spawn(serve_tcp(tcp, Arc::clone(&server.zone)));
        server
    }

    /// Returns a source that asks this server.
    fn workers(&self) -> SrvWorkers {
        SrvWorkers::new(SERVICE).expect("a valid name").with_name_servers([self.addr])
    }

    fn set(&self, name: &str, records: impl IntoIterator<Item = RData>) {
        let name = Name::from_ascii(name).expect("a valid name");
        self.zone.records.lock().expect("no panic").insert(name, records.into_iter().collect());
    }

    fn fail_for_ipv4(&self, name: &str) {
        *self.zone.without_ipv4.lock().expect("no panic") = Some(Name::from_ascii(name).expect("a valid name"));
    }

    fn clear(&self) {
        self.zone.records.lock().expect("no panic").clear();
    }

    fn queries(&self) -> usize {
        *self.zone.queries.borrow()
    }

    async fn wait_for_queries(&self, count: usize) {
        self.zone.queries.subscribe().wait_for(|queries| *queries >= count).await.expect("the server runs");
    }
}

impl Zone {
    fn respond(&self, query: &[u8]) -> Option<Message> {
        let query = Message::from_vec(query).expect("a valid query");
        let mut response = Message::response(query.metadata.id, query.metadata.op_code);
        let asked = query.queries[0].clone();
        if asked.name().to_string() == "silent.example." {
            return None;
        }
        let fails = asked.query_type() == RecordType::A
            && self.without_ipv4.lock().expect("no panic").as_ref() == Some(asked.name());
        match self.records.lock().expect("no panic").get(&asked.name().to_lowercase()) {
            Some(records) if !fails => {
                let records = records.iter().filter(|record| {
                    record.record_type() == asked.query_type() || asked.query_type() == RecordType::ANY
                });
                response.add_answers(records.map(|data| Record::from_rdata(asked.name().clone(), 1, data.clone())));
            }
            _ => response.metadata.response_code = ResponseCode::ServFail,
        }
        response.add_query(asked);
        self.queries.send_modify(|queries| *queries += 1);
        Some(response)
    }
}

async fn serve_udp(socket: UdpSocket, zone: Arc<Zone>) -> io::Result<()> {
    let mut buffer = [0; 4096];
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        let Some(response) = zone.respond(&buffer[..length]) else { continue };
        let mut bytes = response.to_vec().expect("a valid response");
        if bytes.len() > 1232 {
            bytes = response.truncate().to_vec().expect("a valid response");
        }
        socket.send_to(&bytes, from).await?;
    }
}

async fn serve_tcp(listener: TcpListener, zone: Arc<Zone>) -> io::Result<()> {
    loop {
        let (mut stream, _) = listener.accept().await?;
        let zone = Arc::clone(&zone);
        tokio::spawn(async move {
            while let Ok(length) = stream.read_u16().await {
                let mut query = vec![0; length.into()];
                stream.read_exact(&mut query).await?;
                let Some(response) = zone.respond(&query) else { continue };
                let response = response.to_vec().expect("a valid response");
                stream.write_u16(response.len() as u16).await?;
                stream.write_all(&response).await?;
            }
            io::Result::Ok(())
        });
    }
}
