//! The implementation of the service.

use std::{
    collections::{BTreeMap, HashMap},
    process,
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::Mutex;
use rpcnet::{ShutdownOutcome, prelude::*, stream};
use tokio::sync::watch;

use crate::{
    case::equal,
    runner::CASE_TIMEOUT,
    samples::{Samples, pattern, samples},
    server,
    service::{Conformance, Failure, Person},
};

/// The state of the service, which all servers of a process share.
#[derive(Clone, Default)]
pub(crate) struct Handler {
    gates: Arc<Mutex<Vec<watch::Sender<Gate>>>>,
    /// The servers that clients have started, by port.
    servers: Arc<Mutex<HashMap<u16, Arc<Server>>>>,
}

/// Holds calls in flight until a client opens it.
#[derive(Default)]
struct Gate {
    is_open: bool,
    /// The number of handlers that have reached the gate.
    arrived: u32,
    /// The number of handlers that were dropped while the gate was closed.
    stopped: u32,
}

/// A handler at a gate.
struct Waiter(watch::Sender<Gate>);

impl Conformance for Handler {
    async fn greet(&self, person: Person) -> Result<String, Failure> {
        let title = person.title.map(|title| title + " ").unwrap_or_default();
        Ok(format!("Hello, {title}{}!", person.name))
    }

    async fn add(&self, a: i64, b: i64) -> Result<i64, Failure> {
        Ok(a.wrapping_add(b))
    }

    async fn fail(&self, failure: Failure) -> Result<(), Failure> {
        Err(failure)
    }

    async fn count(&self, to: u32, then: Option<Failure>) -> Result<impl Stream<Item = Result<u32, Failure>>, Failure> {
        return_metadata()?;
        match then {
            Some(failure) if to == 0 => Err(failure),
            then => Ok(stream::iter((1..=to).map(Ok).chain(then.map(Err)))),
        }
    }

    async fn sum(&self, start: i64, mut numbers: Streaming<i64>) -> Result<i64, Failure> {
        let mut sum = start;
        while let Some(number) = numbers.next().await {
            match number.map_err(Failure::unexpected)? {
                number @ ..0 => return Err(Failure::Negative(number)),
                number => sum = sum.wrapping_add(number),
            }
        }
        Ok(sum)
    }

    async fn echo(&self, chunks: Streaming<Bytes>) -> Result<impl Stream<Item = Result<Bytes, Failure>>, Failure> {
        Ok(chunks.map(|chunk| chunk.map_err(Failure::unexpected)))
    }

    async fn download(&self, size: u32) -> Result<Bytes, Failure> {
        Ok(pattern(size))
    }

    async fn upload(&self, data: Bytes) -> Result<u64, Failure> {
        let size = u32::try_from(data.len()).map_err(Failure::unexpected)?;
        equal(data, pattern(size)).map_err(Failure::unexpected)?;
        Ok(size.into())
    }

    async fn samples(&self) -> Result<Samples, Failure> {
        Ok(samples())
    }

    async fn check_samples(&self, received: Samples) -> Result<(), Failure> {
        equal(received, samples()).map_err(Failure::unexpected)
    }

    async fn metadata(&self) -> Result<BTreeMap<String, Bytes>, Failure> {
        return_metadata()?;
        Ok(context()?.metadata().iter().map(|(name, value)| (name.to_owned(), value.clone())).collect())
    }

    async fn milliseconds_left(&self) -> Result<Option<u64>, Failure> {
        Ok(context()?.time_left().map(|left| left.as_millis() as u64))
    }

    async fn process_id(&self) -> Result<u32, Failure> {
        Ok(process::id())
    }

    async fn new_gate(&self) -> Result<u32, Failure> {
        let mut gates = self.gates.lock();
        gates.push(watch::Sender::default());
        u32::try_from(gates.len() - 1).map_err(Failure::unexpected)
    }

    async fn pass(&self, gate: u32, data: Bytes) -> Result<Bytes, Failure> {
        Waiter::new(self.gate(gate)?).pass().await?;
        Ok(data)
    }

    async fn pass_streaming(&self, gate: u32) -> Result<impl Stream<Item = Result<u32, Failure>>, Failure> {
        let waiter = Waiter::new(self.gate(gate)?);
        Ok(stream::iter([Ok(1)]).chain(stream::once(async move { waiter.pass().await.map(|()| 2) })))
    }

    async fn open(&self, gate: u32) -> Result<(), Failure> {
        self.gate(gate)?.send_modify(|gate| gate.is_open = true);
        Ok(())
    }

    async fn arrived(&self, gate: u32, calls: u32) -> Result<(), Failure> {
        wait_until(&self.gate(gate)?, |gate| gate.arrived >= calls).await
    }

    async fn stopped(&self, gate: u32, calls: u32) -> Result<(), Failure> {
        wait_until(&self.gate(gate)?, |gate| gate.stopped >= calls).await
    }

    async fn start_server(&self) -> Result<u16, Failure> {
        let server = server::start(server::config(), self.clone()).await.map_err(Failure::unexpected)?;
        let port = server.local_addr().port();
        self.servers.lock().insert(port, server);
        Ok(port)
    }

    async fn shut_down(&self, port: u16) -> Result<(), Failure> {
        let server = self.servers.lock().remove(&port).ok_or_else(|| Failure::unexpected("no such server"))?;
        equal(server.shutdown(CASE_TIMEOUT).await, ShutdownOutcome::Complete).map_err(Failure::unexpected)
    }

    async fn message_bytes(&self, port: u16) -> Result<(u64, u64), Failure> {
        let monitor = self.servers.lock().get(&port).ok_or_else(|| Failure::unexpected("no such server"))?.monitor();
        Ok((monitor.total_request_bytes(), monitor.total_response_bytes()))
    }
}

impl Handler {
    fn gate(&self, gate: u32) -> Result<watch::Sender<Gate>, Failure> {
        self.gates.lock().get(gate as usize).cloned().ok_or_else(|| Failure::unexpected("no such gate"))
    }
}

impl Waiter {
    fn new(gate: watch::Sender<Gate>) -> Self {
        gate.send_modify(|gate| gate.arrived += 1);
        Self(gate)
    }

    async fn pass(self) -> Result<(), Failure> {
        wait_until(&self.0, |gate| gate.is_open).await
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.send_modify(|gate| gate.stopped += u32::from(!gate.is_open));
    }
}

async fn wait_until(gate: &watch::Sender<Gate>, condition: impl FnMut(&Gate) -> bool) -> Result<(), Failure> {
    gate.subscribe().wait_for(condition).await.map(drop).map_err(Failure::unexpected)
}

fn context() -> Result<Context, Failure> {
    Context::current().ok_or_else(|| Failure::unexpected("the handler has no context"))
}

/// Copies each entry of the request's metadata to the response, with `re-` before its name.
fn return_metadata() -> Result<(), Failure> {
    let context = context()?;
    for (name, value) in context.metadata().iter() {
        context.insert_response_metadata(format!("re-{name}"), value.clone()).map_err(Failure::unexpected)?;
    }
    Ok(())
}
