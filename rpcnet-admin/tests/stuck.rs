//! Handlers that outlive their calls. They block real threads, so all forms share one wait.

use std::{error::Error, sync::Arc, time::Duration};

use futures::executor::block_on;
use rpcnet::{Client, ClientConfig, Server, ServerConfig, Slot, prelude::*, stream};
use rpcnet_admin::{Admin, Metrics};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{Semaphore, watch},
    task::spawn_blocking,
    time::{sleep, timeout},
};

#[rpcnet::service]
trait Model {
    async fn on_thread(&self) -> Result<(), String>;
    async fn blocking(&self) -> Result<(), String>;
    #[rpc(no_cancel)]
    async fn stubborn(&self) -> Result<(), String>;
    async fn tokens(&self) -> Result<impl Stream<Item = Result<(), String>>, String>;
    /// Yields one item in each call.
    #[rpc(resume = from)]
    async fn resumable(&self, from: u64) -> Result<impl Stream<Item = Result<u64, String>>, String>;
}

/// Hangs until the sender of `released` is dropped.
#[derive(Clone)]
struct Hanging {
    started: Arc<Semaphore>,
    released: watch::Receiver<()>,
}

impl Model for Hanging {
    async fn on_thread(&self) -> Result<(), String> {
        let model = self.clone();
        let slot = Slot::current();
        let work = spawn_blocking(move || {
            let _slot = slot;
            block_on(model.stubborn())
        });
        work.await.expect("no panic")
    }

    async fn blocking(&self) -> Result<(), String> {
        block_on(self.stubborn())
    }

    async fn stubborn(&self) -> Result<(), String> {
        self.started.add_permits(1);
        self.released.clone().changed().await.expect_err("nothing is sent");
        Ok(())
    }

    async fn tokens(&self) -> Result<impl Stream<Item = Result<(), String>>, String> {
        let model = self.clone();
        Ok(stream::once(async move { model.on_thread().await }))
    }

    async fn resumable(&self, from: u64) -> Result<impl Stream<Item = Result<u64, String>>, String> {
        Ok(stream::iter([Ok(from)]).chain(futures::stream::pending()))
    }
}

const PATIENCE: Duration = Duration::from_secs(60);

/// Returns the dashboard's data about the slots of workers.
async fn shown(admin: &Admin) -> Result<Value, Box<dyn Error>> {
    let mut stream = TcpStream::connect(admin.local_addr()).await?;
    stream.write_all(b"GET /status HTTP/1.0\r\nHost: localhost\r\n\r\n").await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (_, body) = response.split_once("\r\n\r\n").ok_or("no body")?;
    Ok(serde_json::from_str::<Value>(body)?["queue"].take())
}

async fn wait_for_gauge(admin: &Admin, name: &str, value: usize) {
    let reached = async {
        while shown(admin).await.expect("a status")[name] != value {
            sleep(Duration::from_millis(50)).await;
        }
    };
    assert!(timeout(PATIENCE, reached).await.is_ok(), "{name} is not {value}: {:?}", shown(admin).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn dashboard_counts_the_slots_that_no_connection_holds() -> Result<(), Box<dyn Error>> {
    let admin = Admin::builder().with_metrics(Metrics::install()?).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    // The gauges belong to the process, so these cannot run at once.
    stuck_slots_count_until_their_work_ends(&admin).await?;
    slot_of_a_resumed_stream_counts(&admin).await
}

async fn slot_of_a_resumed_stream_counts(admin: &Admin) -> Result<(), Box<dyn Error>> {
    let model = Hanging { started: Arc::new(Semaphore::new(0)), released: watch::channel(()).1 };
    let config = ServerConfig::development().with_max_connection_age(Some(Duration::from_secs(1))).build()?;
    let server = Server::builder(config).service(ModelServer::new(model)).slots(1, ["Model"]).start().await?;
    let client = ModelClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let mut items = client.resumable(0).await?;
    for call in 0..2 {
        assert_eq!(timeout(PATIENCE, items.next()).await?.ok_or("no item")??, call);
    }
    assert_eq!(shown(admin).await?["used_slots"], 1);
    drop(items);
    wait_for_gauge(admin, "used_slots", 0).await;
    Ok(())
}

async fn stuck_slots_count_until_their_work_ends(admin: &Admin) -> Result<(), Box<dyn Error>> {
    let (release, released) = watch::channel(());
    let model = Hanging { started: Arc::new(Semaphore::new(0)), released };
    let start = async |slots| -> Result<_, Box<dyn Error>> {
        let config = ServerConfig::development().with_stuck_after(Duration::from_secs(5)).build()?;
        let builder = Server::builder(config).service(ModelServer::new(model.clone()));
        Ok(builder.slots(slots, ["Model"]).start().await?)
    };
    let config = ClientConfig::development().build()?;
    let full = start(4).await?;
    let partial = start(2).await?;
    let client = ModelClient::connect(full.local_addr(), config.clone()).await?;
    let other = ModelClient::connect(partial.local_addr(), config.clone()).await?;

    let streams = [client.tokens().await?, other.tokens().await?];
    model.started.acquire_many(2).await?.forget();
    let [cancelled, healthy] = streams;
    drop(cancelled);
    let [hasty, other] = [client.clone(), other].map(|client| client.with_timeout(Duration::from_secs(2)));
    let results = tokio::join!(hasty.on_thread(), hasty.blocking(), hasty.stubborn(), other.blocking());
    assert!(matches!(results, (Err(_), Err(_), Err(_), Err(_))));

    timeout(PATIENCE, full.stuck_for(Duration::ZERO)).await?;
    assert_eq!(full.readiness().expect_err("all slots are stuck").reasons[0].0, "slots");
    wait_for_gauge(admin, "stuck_slots", 5).await;
    wait_for_gauge(admin, "used_slots", 6).await;
    assert_eq!(partial.monitor().load().stuck_slots, 1);
    partial.readiness()?;

    timeout(PATIENCE, partial.shutdown(Duration::from_millis(200))).await?;
    let _latecomer = Client::connect(full.local_addr(), config).await?;
    drop((healthy, other));
    wait_for_gauge(admin, "stuck_slots", 8).await;

    drop(release);
    wait_for_gauge(admin, "stuck_slots", 0).await;
    wait_for_gauge(admin, "used_slots", 0).await;
    full.readiness()?;
    Ok(client.blocking().await?)
}
