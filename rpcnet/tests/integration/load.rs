//! Load reports, which the server sends only to clients that ask for them.

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfig, Target};
use tokio::runtime::Builder;

use crate::common::{
    Event, Observer,
    frozen::{CALLS_UNTIL_INLINE, FrozenRuntime},
    probe, until,
    wire::{LANE, RawClient, RawStream, frame, request},
};

const RESPONSE: u8 = 0x91;
const LOAD: u8 = 0x14;

struct Stage {
    server: Server,
    identity: Identity,
    observer: Observer,
}

/// Starts a server. Its raw method `echo` responds immediately, and `Probe.wait` never responds.
async fn stage() -> Stage {
    let identity = Identity::self_signed(["localhost"]).expect("an identity");
    let config =
        ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone()).build().expect("valid");
    let (probe, observer) = probe();
    let server = Server::builder(config)
        .service(probe)
        .register("echo", |message| async move { Ok(message) })
        .register("double", |message: Bytes| async move { Ok(message.repeat(2)) })
        .start()
        .await
        .expect("a free port");
    Stage { server, identity, observer }
}

impl Stage {
    async fn lane(&self, flags: &[u8]) -> (RawClient, RawStream) {
        let mut client = RawClient::connect_with_flags(self.server.local_addr(), &self.identity, flags).await;
        let lane = client.open(LANE, &[]).await;
        (client, lane)
    }

    /// Connects another client, and makes calls that do not complete.
    async fn occupy(&mut self, calls: usize) -> Client {
        let config = ClientConfig::builder().with_ca_cert(self.identity.certificate_pem()).build().expect("valid");
        let other = Client::connect(Target::named(self.server.local_addr(), "localhost"), config).await;
        let other = other.expect("the server is there");
        for _ in 0..calls {
            let other = other.clone();
            tokio::spawn(async move { other.call("Probe.wait", Bytes::from_static(&[0x80])).await });
        }
        self.observer.count(Event::Started, calls).await;
        // Calls are counted after their first poll.
        let monitor = self.server.monitor();
        until("they are counted", || monitor.load().calls_in_flight >= calls).await;
        other
    }
}

fn response(call_id: u32, message: &[u8]) -> Vec<u8> {
    frame(RESPONSE, &[&call_id.to_le_bytes()[..], &[0, 0], message].concat())
}

fn load(others: u32) -> Vec<u8> {
    frame(LOAD, &others.to_le_bytes())
}

async fn ask(lane: &mut RawStream, request: &[u8], length: usize) -> Vec<u8> {
    lane.send(request).await;
    let mut answer = Vec::new();
    while answer.len() < length {
        answer.extend(lane.read().await);
    }
    answer
}

#[tokio::test(flavor = "current_thread")]
async fn responses_include_load_reports_on_request() {
    let mut stage = stage().await;
    let (_client, mut lane) = stage.lane(&1_u32.to_le_bytes()).await;
    let expected = [response(0, b"hi"), load(0)].concat();
    assert_eq!(ask(&mut lane, &request("echo", 0, b"hi"), expected.len()).await, expected);

    let _other = stage.occupy(3).await;
    let expected = [response(0, b"hi"), load(3)].concat();
    assert_eq!(ask(&mut lane, &request("echo", 0, b"hi"), expected.len()).await, expected);
}

#[tokio::test(flavor = "current_thread")]
async fn load_reports_exclude_the_clients_own_calls() {
    let mut stage = stage().await;
    let (_client, mut lane) = stage.lane(&1_u32.to_le_bytes()).await;
    lane.send(&request("Probe.wait", 7, &[0x80])).await;
    stage.observer.expect(Event::Started).await;
    let _other = stage.occupy(2).await;
    let expected = [response(0, b"hi"), load(2)].concat();
    assert_eq!(ask(&mut lane, &request("echo", 0, b"hi"), expected.len()).await, expected);
}

#[test]
fn batched_responses_share_a_load_report() {
    // On a real clock, a batch ends after a fixed time, so a busy machine would send most responses one by one.
    let application = FrozenRuntime::new();
    let callers = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let stage = application.block_on(stage());
    let reports = application.block_on(callers.spawn(load_reports_for_100_responses(stage))).expect("no panic");
    assert!((1..=50).contains(&reports), "{reports} reports for 100 responses");
}

async fn load_reports_for_100_responses(stage: Stage) -> usize {
    let (_client, mut lane) = stage.lane(&1_u32.to_le_bytes()).await;
    for _ in 0..CALLS_UNTIL_INLINE {
        let expected = [response(0, b"hi"), load(0)].concat();
        assert_eq!(ask(&mut lane, &request("echo", 0, b"hi"), expected.len()).await, expected);
    }
    let requests: Vec<_> = (0..100).flat_map(|id| request("echo", id, b"hi")).collect();
    let answers: Vec<_> = (0..100).flat_map(|id| response(id, b"hi")).collect();
    let mut told = ask(&mut lane, &requests, answers.len() + load(0).len()).await;
    // The server sends a load report with each batch of responses.
    let report = load(0);
    loop {
        let reports = told.windows(report.len()).filter(|bytes| *bytes == report).count();
        if told.ends_with(&report) && told.len() == answers.len() + reports * report.len() {
            return reports;
        }
        told.extend(lane.read().await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_responses_also_cause_load_reports() {
    let mut stage = stage().await;
    let (_client, mut lane) = stage.lane(&1_u32.to_le_bytes()).await;
    let _other = stage.occupy(1).await;
    let expected = load(1);
    assert_eq!(ask(&mut lane, &request("double", 0, &[7; 60_000]), expected.len()).await, expected);
}

#[tokio::test(flavor = "current_thread")]
async fn no_load_reports_without_request() {
    let mut stage = stage().await;
    let _other = stage.occupy(3).await;
    // The cases are a hello with only credit, and one with unknown flags.
    for flags in [&[][..], &0xfffe_u32.to_le_bytes()] {
        let (_client, mut lane) = stage.lane(flags).await;
        let requests = [request("echo", 0, b"hi"), request("echo", 1, b"ho")].concat();
        let expected = [response(0, b"hi"), response(1, b"ho")].concat();
        assert_eq!(ask(&mut lane, &requests, expected.len()).await, expected, "{flags:?}");
        let expected = response(2, b"again");
        assert_eq!(ask(&mut lane, &request("echo", 2, b"again"), expected.len()).await, expected, "{flags:?}");
    }
}
