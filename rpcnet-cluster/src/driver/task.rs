//! The task that owns the socket, the authenticator and the membership protocol.

use std::{future::poll_fn, net::SocketAddr, ops::ControlFlow, sync::Arc, task::Poll, time::Duration};

use tokio::{
    sync::{mpsc, oneshot},
    task::{JoinHandle, yield_now},
    time::{Instant, sleep_until, timeout},
};

use super::{
    Command,
    port_check::PortChecks,
    rejections::RejectionLog,
    socket::Socket,
    view_publisher::{ViewPublisher, node_of},
};
use crate::{
    MemberState, NodeHealth, NodeId, ResyncError,
    balance::LoadReport,
    bulk::BulkClient,
    datagram::{Authenticator, Opened, is_loopback},
    membership::{BulkRequest, Membership, Record, Time},
    node_state::{DesiredState, NodeState},
};

/// The driver of one node. Ends when the node has left, or when its last handle is dropped.
pub(super) struct Driver {
    socket: Socket,
    gate: Authenticator,
    core: Membership,
    publisher: ViewPublisher,
    shared: Arc<NodeState>,
    /// The requested state that was last passed to `core`.
    applied: DesiredState,
    bulk_client: Option<Arc<BulkClient>>,
    port_checks: PortChecks,
    /// Sends the results of this driver's tasks. Weak, so that the tasks do not keep the driver running.
    commands: mpsc::WeakSender<Command>,
    started: Instant,
    /// The id of the latest bulk request. The results of earlier requests are ignored.
    latest_bulk: u64,
    /// The callers of `resync` that wait for the latest bulk request.
    resyncs: Vec<oneshot::Sender<Result<(), ResyncError>>>,
    datagram: Vec<u8>,
    rejections: RejectionLog,
    /// Whether datagrams may be unread, or a command may have taken long. Other tasks then run before the next step.
    is_behind: bool,
}

impl Driver {
    #[expect(clippy::too_many_arguments, reason = "only `start` calls it, and creates all of the arguments")]
    pub(super) fn new(
        socket: Socket,
        gate: Authenticator,
        core: Membership,
        publisher: ViewPublisher,
        shared: Arc<NodeState>,
        applied: DesiredState,
        bulk_client: Option<Arc<BulkClient>>,
        commands: mpsc::WeakSender<Command>,
    ) -> Self {
        let started = Instant::now();
        let datagram = Vec::with_capacity(DATAGRAM_BYTES);
        let rejections = RejectionLog::default();
        Self {
            socket,
            gate,
            core,
            publisher,
            shared,
            applied,
            bulk_client,
            port_checks: PortChecks::new(),
            commands,
            started,
            latest_bulk: 0,
            resyncs: Vec::new(),
            datagram,
            rejections,
            is_behind: false,
        }
    }

    pub(super) async fn run(mut self, mut commands: mpsc::Receiver<Command>, seeds: JoinHandle<()>) {
        self.socket.writable().await;
        let shared = Arc::clone(&self.shared);
        let timer = sleep_until(Instant::now());
        tokio::pin!(timer);
        loop {
            if self.step().is_break() {
                break;
            }
            let wake = self.wake_at();
            if timer.deadline() != wake {
                timer.as_mut().reset(wake);
            }
            let flow = tokio::select! {
                _ = self.socket.readable() => ControlFlow::Continue(()),
                () = &mut timer => ControlFlow::Continue(()),
                command = commands.recv() => command.map_or(ControlFlow::Break(()), |command| self.on_command(command)),
                () = shared.desired_changed.notified() => { self.apply_desired(); ControlFlow::Continue(()) }
            };
            if flow.is_break() {
                break;
            }
            if self.is_behind {
                // While datagrams are waiting, `select!` returns immediately, and waiting for the socket does not use
                // tokio's budget of this task. So a flood of datagrams would otherwise stop all other tasks of the
                // thread.
                let_others_run().await;
            }
        }
        seeds.abort();
        // A program that has seen the end must not be able to send another command.
        commands.close();
        self.publisher.publish(&self.shared, None);
        self.shared.joined.send_replace(false);
        self.shared.ended.send_replace(true);
    }

    /// Receives packets, handles timeouts, and sends the resulting packets.
    fn step(&mut self) -> ControlFlow<()> {
        self.receive();
        let now = self.now();
        if self.core.poll_timeout().is_some_and(|due| due <= now) {
            self.core.handle_timeout(now);
        }
        self.transmit();
        while let Some(request) = self.core.poll_bulk() {
            self.start_bulk(request);
        }
        while let Some(addr) = self.core.poll_closed_port_check() {
            self.check_port(addr);
        }
        self.publisher.update(&mut self.core);
        let counters = self.gate.counters();
        self.rejections.update(&counters);
        *self.shared.counters.lock() = counters;
        self.publisher.publish(&self.shared, Some(Instant::now()));
        // Report that the node has joined only after the view is published, so that the program finds the members in
        // the view.
        if self.core.is_joined() && self.publisher.publish_at().is_none() {
            self.shared.joined.send_if_modified(|joined| !std::mem::replace(joined, true));
        }
        if self.publisher.has_left() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn receive(&mut self) {
        let mut buffer = [0; DATAGRAM_BYTES + 1];
        let started = self.now();
        self.is_behind = true;
        for _ in 0..DATAGRAMS_PER_STEP_MAX {
            let now = self.now();
            if now.since(started) > RECEIVE_TIME_MAX {
                return;
            }
            let Some((bytes, from)) = self.socket.receive(&mut buffer) else {
                self.is_behind = false;
                return;
            };
            match self.gate.open(now, from, &mut buffer[..bytes]) {
                Opened::Payload(payload) => self.core.handle_packet(now, from, payload),
                Opened::Send(to, datagram) => {
                    self.socket.send(to, &datagram);
                }
                Opened::Nothing => {}
            }
        }
    }

    fn transmit(&mut self) {
        while let Some(transmit) = self.core.poll_transmit() {
            match self.gate.seal(self.now(), transmit.to, &transmit.plaintext, &mut self.datagram) {
                Ok(()) => {
                    let is_sent = self.socket.send(transmit.to, &self.datagram);
                    if !is_sent && is_loopback(self.socket.local_addr()) && !is_loopback(transmit.to) {
                        let advice = "this node uses a loopback address: set this machine's address with \
                                      `with_server_addr`, or bind its server to it";
                        self.rejections.log_unsent(transmit.to, advice);
                    }
                }
                Err(error) => self.rejections.log_unsent(transmit.to, error),
            }
        }
    }

    fn on_command(&mut self, command: Command) -> ControlFlow<()> {
        let now = self.now();
        // Handling a bulk message can take 35 ms, because it can contain many signatures.
        self.is_behind |= matches!(command, Command::BulkRequest(..) | Command::BulkDone(..));
        match command {
            Command::Join(seeds) if self.core.is_joined() => {
                self.core.set_seeds(now, seeds);
                self.core.contact_missing_seeds();
            }
            Command::Join(seeds) => self.core.join(now, seeds),
            Command::MergeWith(addrs, pending, answer) => {
                let next = self.core.merge_with(&addrs, pending);
                // Publish the view before responding, because the caller expects to find the node that answered in it.
                self.publisher.publish(&self.shared, None);
                let _ = answer.send(next);
            }
            Command::Leave => self.core.leave(now),
            Command::Resync(done) => self.resync(now, done),
            Command::Health(id, answer) => drop(answer.send(self.health(now, id))),
            Command::ForgetDeparted(id, answer) => drop(answer.send(self.core.forget_departed(&id))),
            Command::BulkRequest(payload, answer) => drop(answer.send(self.core.handle_bulk_request(now, &payload))),
            Command::BulkDone(id, result) => self.on_bulk_done(now, id, result),
            Command::PortClosed(addr) => self.core.handle_port_unreachable(now, addr),
        }
        ControlFlow::Continue(())
    }

    fn health(&self, now: Time, id: Option<NodeId>) -> Vec<NodeHealth> {
        let ids = id.map_or_else(|| self.core.monitored().cloned().collect(), |id| vec![id]);
        let health = |id: &NodeId| {
            let other = self.core.other_node(id).map(|member| (member.record, member.state));
            let own = || (self.core.local().id == *id).then(|| (self.core.local(), MemberState::Alive));
            let (record, state) = other.or_else(own)?;
            Some(NodeHealth {
                node: node_of(&self.core, record, state),
                phi: self.core.phi(id, now),
                phi_threshold: self.core.phi_threshold(id),
                heartbeat_intervals: self.core.heartbeat_intervals(id).collect(),
            })
        };
        ids.iter().filter_map(health).collect()
    }

    /// Passes the state that the program has requested for this node, such as its tags, to the membership protocol.
    fn apply_desired(&mut self) {
        let now = self.now();
        let desired = self.shared.desired();
        for (name, value) in desired.tags.iter() {
            if desired.reports_load && name == LoadReport::TAG {
                self.core.set_load(now, value);
            } else if let Err(error) = self.core.set_tag(now, name, value) {
                tracing::warn!(name, %error, "cannot set a tag");
            }
        }
        for (name, _) in self.applied.tags.iter() {
            if desired.tags.get(name).is_none() {
                self.core.remove_tag(now, name);
            }
        }
        self.core.set_degraded(now, desired.degraded || !desired.unhealthy.is_empty());
        self.core.set_draining(now, desired.draining);
        if let Some(keyring) = &desired.keyring {
            self.gate.set_keyring(keyring.clone());
        }
        self.applied = desired;
    }

    /// Sends a bulk request of the membership protocol to another node, in a separate task.
    fn start_bulk(&mut self, request: BulkRequest) {
        let BulkRequest { id, to, payload } = request;
        self.latest_bulk = id;
        let Some(bulk_client) = self.bulk_client.clone() else {
            return self.on_bulk_done(self.now(), id, Err("this node has no client configuration".to_owned()));
        };
        let Some(to) = self.server_for(to, id) else {
            return self.on_bulk_done(self.now(), id, Err("no known member has an RPC server".to_owned()));
        };
        let commands = self.commands.clone();
        tokio::spawn(async move {
            let result = match timeout(BULK_TIMEOUT, bulk_client.exchange(to.rpc_address, &payload)).await {
                Ok(result) => result.map_err(|error| error.to_string()),
                Err(_) => Err(format!("timed out after {BULK_TIMEOUT:?}")),
            };
            let result = result.map_err(|reason| format!("{} at {}: {reason}", to.id, to.rpc_address));
            if let Some(commands) = commands.upgrade() {
                // Sending fails if the driver has ended, which can be ignored.
                let _ = commands.send(Command::BulkDone(id, result)).await;
            }
        });
    }

    /// Checks in a separate task whether the process of a member still uses its gossip port. Does nothing if too many
    /// checks are running, because the membership protocol also probes the member.
    fn check_port(&self, addr: SocketAddr) {
        let Some(is_closed) = self.port_checks.start(self.socket.local_addr(), addr) else { return };
        let commands = self.commands.clone();
        tokio::spawn(async move {
            if is_closed.await
                && let Some(commands) = commands.upgrade()
            {
                // Sending fails if the driver has ended, which can be ignored.
                let _ = commands.send(Command::PortClosed(addr)).await;
            }
        });
    }

    /// Returns the node to send a bulk request to. If the node that the membership protocol has chosen (`asked`) has no
    /// server, returns another one, since all nodes have nearly the same state.
    fn server_for(&self, asked: Arc<Record>, request: u64) -> Option<Arc<Record>> {
        let serves = |record: &Record| record.rpc_address.port() != 0;
        if serves(&asked) {
            return Some(asked);
        }
        let servers: Vec<_> =
            self.core.other_members().map(|member| member.record).filter(|record| serves(record)).collect();
        // The choice depends on the request and on this node, so that requests are spread over the servers.
        let offset = self.core.local().id.to_hash().0.wrapping_add(request);
        let index = offset.checked_rem(servers.len() as u64)? as usize;
        servers.get(index).map(|record| Arc::clone(record))
    }

    fn on_bulk_done(&mut self, now: Time, id: u64, result: Result<Vec<u8>, String>) {
        match &result {
            Ok(answer) => self.core.handle_bulk_response(now, id, answer),
            Err(reason) => {
                tracing::debug!(reason, "bulk exchange failed");
                self.core.handle_bulk_failure(now, id);
            }
        }
        if id != self.latest_bulk {
            // The membership protocol has replaced this request, and ignores its result.
            return;
        }
        let result = result.map(drop);
        for done in self.resyncs.drain(..) {
            // The caller may have stopped waiting.
            let _ = done.send(result.clone().map_err(|reason| ResyncError::Failed { reason }));
        }
    }

    fn resync(&mut self, now: Time, done: oneshot::Sender<Result<(), ResyncError>>) {
        let refusal = match () {
            () if self.bulk_client.is_none() => ResyncError::NoClient,
            () if !self.core.resync(now) => ResyncError::Alone,
            () => return self.resyncs.push(done),
        };
        let _ = done.send(Err(refusal));
    }

    fn wake_at(&self) -> Instant {
        let idle = Instant::now() + IDLE;
        let core = self.core.poll_timeout().map(|due| self.started + due.since(Time::ZERO));
        [core, self.publisher.publish_at()].into_iter().flatten().fold(idle, Instant::min)
    }

    fn now(&self) -> Time {
        Time::from_elapsed(self.started.elapsed())
    }
}

/// Lets the other tasks of the thread run.
///
/// Requeues the task immediately. On a busy thread, `yield_now` would requeue it only after up to 61 polls of other
/// tasks, and the socket would overflow in the meantime. If the thread has no other tasks, `yield_now` takes no longer,
/// and also lets the thread check its timers and sockets, which it otherwise does only after 61 polls.
async fn let_others_run() {
    let began = Instant::now();
    // The others get at least as much time as this task takes to receive datagrams.
    while began.elapsed() < RECEIVE_TIME_MAX {
        let requeued = Instant::now();
        requeue().await;
        if requeued.elapsed() < OTHERS_RUN_MIN {
            return yield_now().await;
        }
    }
}

/// Lets the other tasks that are ready run once.
async fn requeue() {
    let mut is_requeued = false;
    poll_fn(|context| {
        if is_requeued {
            return Poll::Ready(());
        }
        is_requeued = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// If a requeued task runs again within this time, the thread has no other tasks, or only short ones.
const OTHERS_RUN_MIN: Duration = Duration::from_micros(20);

/// The size of the receive buffer, which is larger than any datagram that a node sends. Longer datagrams are truncated
/// and therefore fail authentication.
const DATAGRAM_BYTES: usize = 1500;
/// The maximum number of datagrams to receive before timers are handled again.
const DATAGRAMS_PER_STEP_MAX: usize = 256;
/// The maximum time to receive datagrams before timers are handled again and other tasks can run. The last datagram can
/// exceed it, because checking the signatures of one datagram can take a millisecond.
const RECEIVE_TIME_MAX: Duration = Duration::from_millis(1);
/// The timeout of a bulk exchange. Slightly shorter than the timeout of the membership protocol, so that the reason for
/// a failure is known before the protocol gives up.
const BULK_TIMEOUT: Duration = Duration::from_secs(8);
const IDLE: Duration = Duration::from_secs(60);
