//! Simulates a client and a server, the network between them, and the faults of a plan.

use std::{
    cell::RefCell,
    error::Error,
    panic,
    sync::{Arc, Once},
    time::Duration,
};

use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfig};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use turmoil::{Builder, Sim};

use crate::{
    BuildSeeded, caller,
    check::{DEADLINE, check},
    ledger::{Ended, Ledger},
    pause::{self, Pauses},
    plan::{Call, Fault, Plan, Shape},
    service::{End, MyWorker, WorkerServer},
};

/// The result of a simulation.
#[derive(Debug, Default)]
pub struct Report {
    /// The guarantees that were violated.
    pub violations: Vec<String>,
    /// The results of all calls.
    pub ends: Vec<Ended>,
}

/// Simulates the plan and checks all calls.
pub fn run(plan: &Plan) -> Report {
    record_panics();
    let ledger = Arc::new(Ledger::default());
    let commands = watch::Sender::new(Command::Serve);
    let mut violations = match simulate(plan, &ledger, commands) {
        Ok(()) => Vec::new(),
        Err(error) => vec![format!("the simulation failed: {error}")],
    };
    let (mut records, recorded) = ledger.close();
    let ends = records.values().filter_map(|record| Some(record.outcome.as_ref()?.ended.clone())).collect();
    violations.extend(recorded);
    violations.extend(PANICS.take().into_iter().map(|text| format!("unexpected panic: {text}")));
    for call in plan.calls() {
        violations.extend(check(call, &records.remove(&call.number).unwrap_or_default()));
    }
    // The remaining records belong to the calls after the faults.
    violations.extend(
        records
            .iter()
            .filter(|(_, record)| record.started != record.ended)
            .map(|(call, record)| format!("every handler ends: call {call} {record:?}")),
    );
    Report { violations, ends }
}

/// A command for the server's host.
#[derive(Clone, Debug)]
enum Command {
    Serve,
    Shutdown {
        within: Duration,
        down: Duration,
    },
    Stop {
        down: Duration,
    },
    /// Tells the server to stop, because all calls have ended.
    Finish,
    Finished,
}

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

fn simulate(plan: &Plan, ledger: &Arc<Ledger>, commands: watch::Sender<Command>) -> Outcome {
    let mut sim = Builder::new()
        .simulation_duration(DURATION_MAX)
        .tick_duration(TICK)
        .min_message_latency(plan.network.latency.start)
        .max_message_latency(plan.network.latency.end)
        .fail_rate(plan.network.loss)
        .repair_rate(1.0)
        .udp_capacity(1024)
        .build_seeded(plan.seed);
    let identity = Identity::self_signed([SERVER])?;
    {
        let (identity, ledger, commands) = (identity.clone(), Arc::clone(ledger), commands.clone());
        sim.host(SERVER, move || serve(identity.clone(), Arc::clone(&ledger), commands.clone()));
    }
    sim.client(CLIENT, call(plan.clone(), identity, Arc::clone(ledger), commands.clone()));
    let mut network = Schedule::new(&plan.network_faults);
    let mut server = Schedule::new(&plan.server_faults);
    while !sim.step()? {
        network.advance(&mut sim, &commands, &ledger.pauses);
        server.advance(&mut sim, &commands, &ledger.pauses);
    }
    Ok(())
}

/// Runs servers, and stops them according to the commands.
async fn serve(identity: Identity, ledger: Arc<Ledger>, commands: watch::Sender<Command>) -> Outcome {
    let mut command = commands.subscribe();
    tokio::spawn(pause::follow(ledger.pauses.server.subscribe()));
    let config = ServerConfig::builder()
        .with_simulated_network()
        .with_bind_addr(("0.0.0.0".parse::<std::net::Ipv4Addr>()?, PORT))
        .with_identity(identity)
        .with_idle_timeout(IDLE_TIMEOUT)
        .with_handshake_timeout(CONNECT_TIMEOUT)
        .build()?;
    loop {
        let worker = WorkerServer::new(MyWorker(Arc::clone(&ledger)));
        let server = Server::builder(config.clone()).service(worker).start().await?;
        command.changed().await?;
        let next = command.borrow_and_update().clone();
        let (start, paused) = (Instant::now(), *ledger.pauses.server.borrow());
        let (promised, down) = match next {
            Command::Shutdown { within, down } => {
                server.shutdown(within).await;
                (within, down)
            }
            Command::Stop { down } => {
                server.shutdown_now().await;
                (CUT_OFF_AFTER, down)
            }
            Command::Finish => {
                if timeout(HANDLERS_END, server.wait_for_in_flight()).await.is_err() {
                    ledger.violation(format!(
                        "{} calls are still in flight after all calls have ended",
                        server.calls_in_flight()
                    ));
                }
                server.shutdown_now().await;
                commands.send_replace(Command::Finished);
                return Ok(());
            }
            Command::Serve | Command::Finished => continue,
        };
        let took = start.elapsed().saturating_sub(*ledger.pauses.server.borrow() - paused);
        if took > promised + STOP_GRACE {
            ledger.violation(format!("the server took {took:?} to stop instead of {promised:?}"));
        }
        drop(server);
        sleep(down).await;
    }
}

/// Makes all calls, then checks that the client recovers.
async fn call(plan: Plan, identity: Identity, ledger: Arc<Ledger>, commands: watch::Sender<Command>) -> Outcome {
    let config = ClientConfig::trusting(&identity)
        .with_simulated_network()
        .with_timeout(DEADLINE)
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_idle_timeout(IDLE_TIMEOUT)
        .with_reconnect_backoff(Duration::from_millis(50), Duration::from_secs(1))
        .with_wait_for_ready(plan.wait_for_ready)
        .build()?;
    tokio::spawn(pause::follow(ledger.pauses.client.subscribe()));
    let client = loop {
        match Client::connect((SERVER, PORT), config.clone()).await {
            Ok(client) => break client,
            Err(_) => sleep(Duration::from_millis(100)).await,
        }
    };
    let mut callers = JoinSet::new();
    for calls in plan.callers.clone() {
        callers.spawn(caller::make(calls, client.clone(), Arc::clone(&ledger)));
    }
    while let Some(ended) = callers.join_next().await {
        ended?;
    }
    // Uses the time of the simulation, because pauses advance the clock of this process.
    while turmoil::sim_elapsed().is_some_and(|now| now < plan.faults_end()) {
        sleep(Duration::from_millis(100)).await;
    }
    recover(&client, &ledger).await;
    drop(client);
    commands.send_replace(Command::Finish);
    commands.subscribe().wait_for(|command| matches!(command, Command::Finished)).await?;
    Ok(())
}

/// Checks that calls succeed again after all faults have ended.
async fn recover(client: &Client, ledger: &Arc<Ledger>) {
    let start = Instant::now();
    let mut number = RECOVERY_CALLS;
    loop {
        let ended = caller::one(&recovery_call(number), client, ledger).await;
        if ended == Ended::Ok {
            return;
        }
        if start.elapsed() > RECOVERY_MAX {
            return ledger.violation(format!("no call succeeds for {RECOVERY_MAX:?} after the faults: {ended:?}"));
        }
        number += 1;
        sleep(Duration::from_millis(100)).await;
    }
}

fn recovery_call(number: u64) -> Call {
    Call {
        number,
        shape: Shape::Unary,
        after: Duration::ZERO,
        deadline: None,
        dropped_after: None,
        request_bytes: 10,
        response_bytes: 10,
        handler_pause: Duration::ZERO,
        caller_pause: Duration::ZERO,
        items: 0,
        reads: 0,
        fails_at: None,
        end: End::Value,
        must_succeed: false,
    }
}

/// A sequence of faults.
struct Schedule {
    /// The remaining actions with their times, in reverse order.
    actions: Vec<(Duration, Action)>,
}

#[derive(Clone, Debug)]
enum Action {
    Begin(Fault),
    End(Fault),
}

impl Schedule {
    fn new(faults: &[(Duration, Fault)]) -> Self {
        let (mut actions, mut at) = (Vec::new(), Duration::ZERO);
        for (pause, fault) in faults {
            at += *pause;
            actions.push((at, Action::Begin(fault.clone())));
            at += fault.lasts();
            actions.push((at, Action::End(fault.clone())));
        }
        actions.reverse();
        Self { actions }
    }

    /// Performs the actions that are due.
    fn advance(&mut self, sim: &mut Sim<'_>, commands: &watch::Sender<Command>, pauses: &Pauses) {
        while let Some((_, action)) = self.actions.pop_if(|(at, _)| *at <= sim.elapsed()) {
            match action {
                Action::Begin(fault) => fault.begin(sim, commands),
                Action::End(fault) => fault.end(sim, pauses),
            }
        }
    }
}

impl Fault {
    fn lasts(&self) -> Duration {
        match *self {
            Self::Partition { lasts }
            | Self::OneWay { lasts, .. }
            | Self::Hold { lasts }
            | Self::Pause { lasts, .. } => lasts,
            Self::Crash { down } | Self::Stop { down } => down,
            Self::Shutdown { within, down } => within + down,
        }
    }

    fn begin(&self, sim: &mut Sim<'_>, commands: &watch::Sender<Command>) {
        match *self {
            Self::Partition { .. } => sim.partition(CLIENT, SERVER),
            Self::OneWay { to_server: true, .. } => sim.partition_oneway(CLIENT, SERVER),
            Self::OneWay { to_server: false, .. } => sim.partition_oneway(SERVER, CLIENT),
            Self::Hold { .. } | Self::Pause { .. } => sim.hold(CLIENT, SERVER),
            Self::Crash { .. } => sim.crash(SERVER),
            Self::Shutdown { within, down } => send(commands, Command::Shutdown { within, down }),
            Self::Stop { down } => send(commands, Command::Stop { down }),
        }
    }

    fn end(&self, sim: &mut Sim<'_>, pauses: &Pauses) {
        match *self {
            Self::Partition { .. } | Self::OneWay { .. } => sim.repair(CLIENT, SERVER),
            Self::Hold { .. } => sim.release(CLIENT, SERVER),
            Self::Pause { of_server, lasts } => {
                pauses.advance(of_server, lasts);
                sim.release(CLIENT, SERVER);
            }
            Self::Crash { .. } => sim.bounce(SERVER),
            // The server restarts by itself.
            Self::Shutdown { .. } | Self::Stop { .. } => {}
        }
    }
}

/// Sends a command to the server, unless it has already been told to finish.
fn send(commands: &watch::Sender<Command>, command: Command) {
    commands.send_if_modified(|current| {
        let over = matches!(current, Command::Finish | Command::Finished);
        if !over {
            *current = command;
        }
        !over
    });
}

impl Plan {
    /// Returns the time at which all faults have ended.
    fn faults_end(&self) -> Duration {
        let end = |faults: &[(Duration, Fault)]| faults.iter().map(|(pause, fault)| *pause + fault.lasts()).sum();
        let [network, server]: [Duration; 2] = [end(&self.network_faults), end(&self.server_faults)];
        // Accounts for the time that the server needs to stop.
        network.max(server) + Duration::from_secs(1)
    }
}

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Installs a hook that records panics. A panicking task does not end the simulation.
fn record_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let default = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            PANICS.with_borrow_mut(|panics| panics.push(info.to_string()));
            default(info);
        }));
    });
}

const SERVER: &str = "server";
const CLIENT: &str = "client";
const PORT: u16 = 7443;
const TICK: Duration = Duration::from_millis(1);

/// The maximum duration of a simulation. This is more than all calls and faults of a plan can take.
const DURATION_MAX: Duration = Duration::from_secs(600);

const IDLE_TIMEOUT: Duration = Duration::from_secs(3);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum time until calls succeed again after all faults: the client must detect the dead connection and
/// reconnect.
const RECOVERY_MAX: Duration = Duration::from_secs(15);

/// The maximum time until all handlers have ended: the idle timeout, and the longest pause of a `no_cancel` handler.
const HANDLERS_END: Duration = Duration::from_secs(10);

/// Tolerance for the last packets of a stopping server.
const STOP_GRACE: Duration = Duration::from_millis(60);

/// The time that `Server::shutdown_now` waits for clients that do not acknowledge responses.
const CUT_OFF_AFTER: Duration = Duration::from_millis(250);

/// The id of the first call after the faults.
const RECOVERY_CALLS: u64 = 1 << 32;
