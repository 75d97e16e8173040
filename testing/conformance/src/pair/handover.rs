//! Hands a port over to a process of the other build and back, while clients make calls.

use std::{
    env, fs,
    io::stdin,
    net::SocketAddr,
    path::{Path, PathBuf},
    process,
};

use bytes::Bytes;
use futures::future::try_join_all;
use rpcnet::{Client, ShutdownOutcome, stream};
use tokio::sync::{mpsc, watch};

use super::process::{Process, lines};
use crate::{
    Outcome,
    case::equal,
    cases::{connect, next},
    handler::Handler,
    runner::CASE_TIMEOUT,
    server,
    service::ConformanceClient,
};

const CONNECTIONS: usize = 4;
const CALLS_PER_CONNECTION: usize = 2;

/// Runs the role `handover-server`: takes the port over through `socket` or binds a free one, and serves until the
/// next process takes it over.
pub(crate) async fn run_handover_server(socket: &str) -> Outcome {
    let server = server::start(server::config().with_handover_socket(socket), Handler::default()).await?;
    server::announce(&server)?;
    let mut input = lines(stdin());
    tokio::select! {
        () = server.port_handed_over() => equal(server.shutdown(CASE_TIMEOUT).await, ShutdownOutcome::Complete),
        None = input.recv() => Err("the parent process has ended".into()),
    }
}

pub(super) async fn handover(program: PathBuf) -> Outcome {
    let (own, socket) = (env::current_exe()?, SocketFile::new());
    let (first, address) = socket.start_server(&own).await?;
    let mut clients = Vec::new();
    for _ in 0..CONNECTIONS {
        clients.extend(vec![connect(address).await?; CALLS_PER_CONNECTION]);
    }
    // The process that has served the last call of each caller.
    let served_by = watch::Sender::new(vec![0; clients.len()]);
    let load =
        try_join_all(clients.iter().enumerate().map(|(caller, client)| keep_calling(client, caller, &served_by)));
    let replacements = async {
        all_served_by(&first, &served_by).await?;
        let second = replace(first, &program, &socket, address, &served_by).await?;
        replace(second, &own, &socket, address, &served_by).await
    };
    tokio::select! {
        result = load => result.map(drop),
        result = replacements => result.map(drop),
    }
}

/// Makes calls until one fails. They are not idempotent, so the client repeats only calls that never ran.
async fn keep_calling(
    client: &ConformanceClient<Client>,
    caller: usize,
    served_by: &watch::Sender<Vec<u32>>,
) -> Outcome {
    loop {
        let process = client.process_id().await?;
        served_by.send_modify(|processes| processes[caller] = process);
    }
}

/// Starts a process that takes the port over from `old`, and waits until `old` has drained.
async fn replace(
    old: Process,
    program: &Path,
    socket: &SocketFile,
    address: SocketAddr,
    served_by: &watch::Sender<Vec<u32>>,
) -> Outcome<Process> {
    let client = connect(address).await?;
    let (requests, mut queue) = mpsc::unbounded_channel::<Bytes>();
    let mut responses = client.echo(stream::poll_fn(move |cx| queue.poll_recv(cx))).await?;

    let (new, new_address) = socket.start_server(program).await?;
    equal(new_address, address)?;
    all_served_by(&new, served_by).await?;

    // The new process relays the packets of this stream to the old one.
    requests.send(Bytes::from("relayed"))?;
    equal(next(&mut responses).await?, Some(Bytes::from("relayed")))?;
    drop(requests);
    equal(next(&mut responses).await?, None)?;
    drop(responses);
    old.finish().await?;
    Ok(new)
}

async fn all_served_by(process: &Process, served_by: &watch::Sender<Vec<u32>>) -> Outcome {
    served_by.subscribe().wait_for(|processes| processes.iter().all(|&id| id == process.id())).await?;
    Ok(())
}

/// The path of the Unix socket for hand-overs. The file is removed on drop.
struct SocketFile(PathBuf);

impl SocketFile {
    fn new() -> Self {
        Self(env::temp_dir().join(format!("rpcnet-conformance-{}.sock", process::id())))
    }

    async fn start_server(&self, program: &Path) -> Outcome<(Process, SocketAddr)> {
        Process::start(program, ["handover-server", self.0.to_str().ok_or("the socket's path is not UTF-8")?]).await
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Fails if no server has created it.
        let _ = fs::remove_file(&self.0);
    }
}
