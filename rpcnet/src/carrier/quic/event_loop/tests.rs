//! Tests with a scripted endpoint and a network without packets.

use std::{cell::Cell, sync::Arc, time::Duration};

use parking_lot::Mutex;
use s2n_quic::provider::event::{ConnectionInfo, ConnectionMeta, Subscriber};
use s2n_quic_core::{
    endpoint::Type,
    inet::datagram::Header,
    io::{rx, tx},
    path::{Tuple, mtu},
    time::{Clock, Timestamp},
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use super::*;

/// An endpoint that records when it is polled. Each command sets its timeout.
struct ScriptedEndpoint {
    commands: mpsc::UnboundedReceiver<Duration>,
    timeout: Option<Timestamp>,
    is_noted: bool,
    polled_at: Arc<Mutex<Vec<Duration>>>,
    start: Instant,
}

impl Endpoint for ScriptedEndpoint {
    type PathHandle = Tuple;
    type Subscriber = NoEvents;

    const ENDPOINT_TYPE: Type = Type::Client;

    fn receive<Q: rx::Queue<Handle = Tuple>, C: Clock>(&mut self, _: &mut Q, _: &C) {}

    fn transmit<Q: tx::Queue<Handle = Tuple>, C: Clock>(&mut self, _: &mut Q, clock: &C) {
        self.polled_at.lock().push(self.start.elapsed());
        self.timeout.take_if(|timeout| *timeout <= clock.get_time());
    }

    fn poll_wakeups<C: Clock>(&mut self, cx: &mut Context<'_>, clock: &C) -> Poll<Result<usize, CloseError>> {
        match self.commands.poll_recv(cx) {
            Poll::Ready(Some(after)) => {
                self.timeout = Some(clock.get_time() + after);
                Poll::Ready(Ok(1))
            }
            // Like s2n-quic, this notes in one poll that the handle was dropped, and reports it in the next.
            Poll::Ready(None) if !std::mem::replace(&mut self.is_noted, true) => Poll::Pending,
            Poll::Ready(None) => Poll::Ready(Err(CloseError)),
            Poll::Pending => Poll::Pending,
        }
    }

    fn timeout(&self) -> Option<Timestamp> {
        self.timeout
    }

    fn set_mtu_config(&mut self, _: mtu::Config) {}

    fn subscriber(&mut self) -> &mut NoEvents {
        unreachable!("nothing is published")
    }
}

struct NoEvents;

impl Subscriber for NoEvents {
    type ConnectionContext = ();

    fn create_connection_context(&mut self, _: &ConnectionMeta, _: &ConnectionInfo<'_>) {}
}

/// A network without packets.
#[derive(Default)]
struct SilentNetwork {
    /// The number of checks for packets during busy polling.
    checks: Cell<usize>,
}

impl Receive for SilentNetwork {
    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn for_each(&mut self, _: impl FnMut(Header<Tuple>, &mut [u8])) {}

    fn is_readable(&self) -> Option<bool> {
        self.checks.update(|checks| checks + 1);
        Some(false)
    }
}

impl Transmit for SilentNetwork {}

impl tx::Queue for SilentNetwork {
    type Handle = Tuple;

    fn push<M: tx::Message<Handle = Tuple>>(&mut self, _: M) -> Result<tx::Outcome, tx::Error> {
        Err(tx::Error::AtCapacity)
    }

    fn capacity(&self) -> usize {
        0
    }
}

type ScriptedEventLoop = EventLoop<ScriptedEndpoint, SilentNetwork, SilentNetwork>;

fn scripted() -> (ScriptedEventLoop, mpsc::UnboundedSender<Duration>, Arc<Mutex<Vec<Duration>>>) {
    let (command, commands) = mpsc::unbounded_channel();
    let polled_at = Arc::default();
    let scripted = ScriptedEndpoint {
        commands,
        timeout: None,
        is_noted: false,
        polled_at: Arc::clone(&polled_at),
        start: Instant::now(),
    };
    (EventLoop::new(scripted, SilentNetwork::default(), SilentNetwork::default()), command, polled_at)
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

#[tokio::test(start_paused = true)]
async fn polls_endpoint_on_wakeups_and_timeouts() {
    let (event_loop, command, polled_at) = scripted();
    let running = tokio::spawn(event_loop);
    command.send(ms(40)).expect("it runs");
    sleep(ms(5)).await;
    command.send(ms(10)).expect("it runs");
    sleep(ms(100)).await;
    assert_eq!(*polled_at.lock(), [ms(0), ms(5), ms(15)], "the nearer moment replaces the other");
    polled_at.lock().clear();
    command.send(ms(20)).expect("it runs");
    sleep(ms(5)).await;
    command.send(ms(60)).expect("it runs");
    sleep(ms(100)).await;
    assert_eq!(*polled_at.lock(), [105, 110, 125, 170].map(ms), "woken at the nearer moment, too");
    running.abort();
}

#[tokio::test(start_paused = true)]
async fn client_without_connections_ends_when_its_handle_is_dropped() {
    let (event_loop, command, _) = scripted();
    let running = tokio::spawn(event_loop);
    tokio::task::yield_now().await;
    drop(command);
    tokio::time::timeout(ms(1), running).await.expect("it ends").expect("it does not panic");
}

#[tokio::test(start_paused = true)]
async fn busy_endpoint_yields_after_max_rounds() {
    let (mut event_loop, command, polled_at) = scripted();
    for _ in 0..3 * ROUNDS_MAX {
        command.send(ms(1)).expect("it runs");
    }
    assert!(futures::poll!(&mut event_loop).is_pending());
    assert_eq!(polled_at.lock().len(), ROUNDS_MAX);
}

#[tokio::test(start_paused = true)]
async fn polls_busily_for_replies_only_after_sending() {
    let (event_loop, command, _) = scripted();
    let mut event_loop = event_loop.on_system(OpenConnections::default(), ms(1));
    // Returns whether the endpoint waited for packets, and whether it did so for the whole duration.
    let mut poll = async |commands: usize| {
        (0..commands).for_each(|_| command.send(ms(1)).expect("it runs"));
        event_loop.receiver.checks.set(0);
        let start = std::time::Instant::now();
        assert!(futures::poll!(&mut event_loop).is_pending());
        (event_loop.receiver.checks.get() > 0, start.elapsed() >= ms(1))
    };
    assert_eq!(poll(0).await, (false, false), "nothing was sent");
    assert_eq!(poll(2).await, (true, true));
    assert!(!poll(1).await.0, "the last attempt has failed");
    assert_eq!(poll(1).await, (true, true));
}

#[tokio::test(start_paused = true)]
async fn task_resets_timer_after_watchdog_drove_endpoint() {
    let (mut event_loop, command, polled_at) = scripted();
    command.send(ms(10)).expect("it runs");
    event_loop.drive(&mut Context::from_waker(Waker::noop()));
    let running = tokio::spawn(event_loop);
    sleep(ms(100)).await;
    assert_eq!(*polled_at.lock(), [0, 0, 10].map(ms));
    running.abort();
}

#[tokio::test(start_paused = true)]
async fn dropped_event_loop_transmits_only_if_it_closes_connections() {
    for (is_closing, rounds) in [(true, 1), (false, 0)] {
        let (mut event_loop, command, polled_at) = scripted();
        if is_closing {
            event_loop = event_loop.on_system(OpenConnections::default(), Duration::ZERO);
        }
        command.send(ms(10)).expect("it runs");
        drop(event_loop);
        assert_eq!(polled_at.lock().len(), rounds);
    }
}
