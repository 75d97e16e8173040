//! The services, and the processes that serve them. A worker's name is its process id.

use std::{
    collections::BTreeMap,
    fs,
    future::pending,
    process,
    sync::Arc,
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use rpcnet::{ClientConfigBuilder, Identity, prelude::*, stream};
use rpcnet_cluster::{AttemptEvent, ClientObserver, ClusterChannel, ClusterClient, DialIn, DialInWorkers};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep, sleep_until},
};

use crate::Outcome;

#[rpcnet::service]
pub(crate) trait Work {
    /// Returns the worker's process id after 5 ms.
    #[rpc(idempotent, timeout = "10s")]
    async fn work(&self) -> Result<u32, String>;
    /// Streams the numbers below `to` at a steady rate, each with the worker's process id.
    #[rpc(resume = from)]
    async fn count(
        &self,
        from: u64,
        to: u64,
        per_second: u32,
    ) -> Result<impl Stream<Item = Result<(u64, u32), String>>, String>;
}

#[rpcnet::service]
pub(crate) trait Director {
    /// Calls `work` at a worker.
    #[rpc(idempotent, timeout = "10s")]
    async fn relay(&self) -> Result<u32, String>;
    async fn wait_for_workers(&self, workers: u32) -> Result<(), String>;
    /// Returns when the last attempt at each worker has started.
    async fn last_attempts(&self) -> Result<BTreeMap<String, SystemTime>, String>;
}

struct Worker(u32);

impl Work for Worker {
    async fn work(&self) -> Result<u32, String> {
        sleep(Duration::from_millis(5)).await;
        Ok(self.0)
    }

    async fn count(
        &self,
        from: u64,
        to: u64,
        per_second: u32,
    ) -> Result<impl Stream<Item = Result<(u64, u32), String>>, String> {
        let began = Instant::now();
        Ok(stream::iter(from..to).then(move |number| async move {
            let due = began + Duration::from_secs(number - from) / per_second;
            if due > Instant::now() {
                sleep_until(due).await;
            }
            Ok((number, self.0))
        }))
    }
}

#[derive(Clone, Default)]
struct LastAttempts(Arc<Mutex<BTreeMap<String, SystemTime>>>);

impl ClientObserver for LastAttempts {
    fn on_attempt(&self, attempt: &AttemptEvent<'_>) {
        let (began, mut all) = (SystemTime::now() - attempt.elapsed, self.0.lock());
        all.entry(attempt.worker.to_string()).and_modify(|last| *last = began.max(*last)).or_insert(began);
    }
}

struct MyDirector(ClusterChannel, LastAttempts);

impl Director for MyDirector {
    async fn relay(&self) -> Result<u32, String> {
        WorkClient::new(self.0.clone()).work().await.map_err(|error| error.to_string())
    }

    async fn wait_for_workers(&self, workers: u32) -> Result<(), String> {
        self.0.wait_for_workers(workers as usize).await.map_err(|error| error.to_string())
    }

    async fn last_attempts(&self) -> Result<BTreeMap<String, SystemTime>, String> {
        Ok(self.1.0.lock().clone())
    }
}

/// Returns the settings for clients of the directors whose certificates are in the directory `certificates`.
pub(crate) fn trusting(certificates: &str) -> Outcome<ClientConfigBuilder> {
    let files = fs::read_dir(certificates)?.map(|file| fs::read_to_string(file?.path()));
    Ok(ClientConfig::builder().with_ca_cert(files.collect::<Result<String, _>>()?))
}

/// Starts a server for workers that dial in, and writes its certificate to the directory `certificates`.
pub(crate) async fn start_director(certificates: &str, addr: &str) -> Outcome<(Server, ClusterChannel)> {
    let ip = addr.parse::<std::net::SocketAddr>()?.ip().to_string();
    let identity = Identity::self_signed([&ip])?;
    let config = ServerConfig::builder().with_bind_addr(addr).with_identity(identity.clone());
    let (workers, attempts) = (DialInWorkers::new(|worker| Ok(worker.tags.clone())), LastAttempts::default());
    let server = Server::builder(config.with_calls_to_clients(true).build()?).service(workers.service());
    let client = ClusterClient::builder(workers, ClientConfig::trusting(&identity).build()?);
    let channel = client.with_observer(attempts.clone()).start().channel("");
    let server = server.service(DirectorServer::new(MyDirector(channel.clone(), attempts))).start().await?;
    // The file appears completely or not at all.
    let unfinished = format!("{certificates}-{ip}");
    fs::write(&unfinished, identity.certificate_pem())?;
    fs::rename(unfinished, format!("{certificates}/{ip}"))?;
    Ok((server, channel))
}

pub(crate) async fn director(certificates: &str, addr: &str) -> Outcome {
    let _director = start_director(certificates, addr).await?;
    pending().await
}

pub(crate) async fn listening_worker(addr: &str) -> Outcome {
    let server = Server::builder(ServerConfig::development().with_bind_addr(addr).build()?);
    serve(server.service(WorkServer::new(Worker(process::id()))).start().await?).await
}

/// The number of subscriptions that one worker accepts from one client.
pub(crate) const SUBSCRIPTIONS_MAX: u32 = 10_000;

pub(crate) async fn subscribed_worker(addr: &str) -> Outcome {
    let config = ServerConfig::development().with_bind_addr(addr);
    let server = Server::builder(config.with_max_streaming_calls_per_connection(SUBSCRIPTIONS_MAX).build()?);
    serve(server.service(WorkServer::new(Worker(process::id()))).start().await?).await
}

pub(crate) async fn dialing_worker(certificates: &str, directors: &[&str]) -> Outcome {
    let server = Server::builder(ServerConfig::without_port().build()?);
    let server = server.service(WorkServer::new(Worker(process::id()))).start().await?;
    let worker = DialIn::new(process::id().to_string(), trusting(certificates)?.build()?);
    directors.iter().fold(worker, |worker, director| worker.with_director(*director)).start(&server)?;
    serve(server).await
}

/// Shuts the server down after SIGTERM.
async fn serve(server: Server) -> Outcome {
    signal(SignalKind::terminate())?.recv().await;
    server.shutdown(Duration::from_secs(30)).await;
    Ok(())
}
