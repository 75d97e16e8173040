//! Shuts a server down, gracefully or immediately.

use std::{convert::Infallible, time::Duration};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout_at},
};

use super::Server;
use crate::{
    ErrorKind, Executed, RpcError,
    call::Unfinished,
    config::CALL_TIMEOUT,
    session::{STOP_GRACE, STOP_GRACE_MIN},
    sys::StopSignals,
};

/// The result of [`Server::shutdown`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ShutdownOutcome {
    /// All calls have ended, and all connected clients have received their responses.
    Complete,
    /// The timeout has passed, or the server has cancelled the calls of a client that no longer answered.
    #[non_exhaustive]
    CutOff {
        /// The number of cancelled calls.
        calls: usize,
        /// The number of connections that the server closed. Some of their responses may not have arrived.
        connections: usize,
    },
}

impl Server {
    /// Shuts the server down gracefully, within `timeout`.
    ///
    /// 1. Runs the [`on_drain`](Server::on_drain) hooks, if there are any.
    /// 2. Refuses new connections and sends every client a go-away. A [`Client`](crate::Client) then makes new calls on
    ///    another connection. Calls that it sent before are served.
    /// 3. Waits for the calls in flight, and until the clients have received the responses.
    /// 4. Cancels the calls that are left, like [`Server::shutdown_now`]. This starts 300 ms before the end of the
    ///    timeout, or after three quarters of it if it is shorter than 1.2 s. If cancelled calls do not end, a shutdown
    ///    with a timeout below 200 ms can take up to 50 ms longer.
    ///
    /// Idle clients do not delay the shutdown. If a client does not react to the go-away, the server refuses its new
    /// calls after 2 s and two round trips, with [`ErrorKind::Draining`](crate::ErrorKind::Draining), which
    /// guarantees that they did not run. The client is disconnected when it has its responses. A client that answers no
    /// pings is disconnected after half a second on a fast network, or after two seconds if it has calls in flight
    /// or does not use QUIC. Its calls are cancelled, and count as [cut off](ShutdownOutcome::CutOff).
    ///
    /// Handlers that do not end by themselves, such as subscriptions, can wait for
    /// [`Context::draining`](crate::Context::draining). A resumable stream needs no such end: its client moves it to
    /// another server. If there is none, it stays until the timeout, unless the server has
    /// [`with_stream_dismissal`](crate::ServerConfigBuilder::with_stream_dismissal).
    ///
    /// Gateways on the server's [channel](Server::channel) shut down with it.
    ///
    /// Further or concurrent calls of this method have no additional effect, except that the earliest timeout applies.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the server continues to drain, but nothing is cancelled until it is stopped or
    /// dropped.
    pub async fn shutdown(&self, timeout: Duration) -> ShutdownOutcome {
        // Larger values could overflow an `Instant`.
        let timeout = timeout.min(*CALL_TIMEOUT.end());
        let end = Instant::now() + timeout;
        let cut_off = end - STOP_TIME.min(timeout / 4);
        let life = self.shared.life();
        let mut told = self.shared.hooks.start_drain_hooks(&self.shared.host.application);
        if !told.is_empty() {
            // Slow hooks continue in the background.
            let _ = timeout_at(Instant::now() + timeout / 4, join(&mut told)).await;
            told.detach_all();
        }
        life.drain(Some(cut_off));
        // If the server was already stopped, no calls are left. If it is stopped during this shutdown, the calls in
        // flight are cut off.
        let stopped_before = life.is_stopped();
        let drained = async {
            self.wait_for_gateways().await;
            self.wait_for_in_flight().await;
        };
        let dismisses_streams = self.shared.config.settings().dismisses_streams;
        let complete = tokio::select! {
            biased;
            () = life.stopped(), if !stopped_before => false,
            () = drained => true,
            () = sleep_until(cut_off) => false,
            never = self.dismiss_resumable_streams(), if dismisses_streams => match never {},
        };
        let (abandoned_calls, abandoned_connections) = life.abandoned();
        let complete = complete && abandoned_calls == 0;
        let calls = self.calls_in_flight() + abandoned_calls;
        let connections = life.connections() + abandoned_connections;
        life.stop_within(end.saturating_duration_since(Instant::now()));
        // A handler that blocks an IO thread must not delay the shutdown indefinitely.
        let late = end.max(Instant::now() + STOP_TIME);
        let stopped = timeout_at(late, self.stopped()).await.is_ok();
        let _ = timeout_at(late, self.wait_for_gateways()).await;
        self.run_stop_hooks(late).await;
        if complete && stopped { ShutdownOutcome::Complete } else { ShutdownOutcome::CutOff { calls, connections } }
    }

    /// Serves until SIGTERM or Ctrl-C, and then [shuts down](Server::shutdown) within `timeout`. A second signal stops
    /// the server at once. On Windows, Ctrl-Break takes the place of SIGTERM.
    ///
    /// The shutdown also begins when [another process has taken over the port](Server::port_handed_over), or when the
    /// server has stopped.
    ///
    /// ```no_run
    /// # async fn example(server: rpcnet::Server) -> Result<(), rpcnet::RpcError> {
    /// server.shutdown_on_signal(std::time::Duration::from_secs(25)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`ErrorKind::Io`] if the system refuses the handlers for the signals. The server then continues.
    ///
    /// # Panics
    ///
    /// Panics on a tokio runtime without IO, such as that of a simulation.
    ///
    /// # Cancel safety
    ///
    /// From the first poll on, these signals no longer end the process, even if the future is dropped.
    pub async fn shutdown_on_signal(&self, timeout: Duration) -> Result<ShutdownOutcome, RpcError> {
        let mut signals = StopSignals::handle().map_err(|error| {
            let message = format!("cannot handle the signals for a shutdown: {error}");
            RpcError::new(ErrorKind::Io, Executed::No, message).with_io_kind(error.kind())
        })?;
        tokio::select! {
            () = signals.next() => {}
            () = self.stopped() => {}
            // A supervisor may still send its first signal, which must not cut the calls off.
            () = self.port_handed_over() => tokio::select! {
                outcome = self.shutdown(timeout) => return Ok(outcome),
                () = signals.next() => {}
            }
        }
        tokio::select! {
            outcome = self.shutdown(timeout) => Ok(outcome),
            () = signals.next() => Ok(self.shutdown(Duration::ZERO).await),
        }
    }

    /// Refuses new connections, and asks all clients to use another server. Calls in flight continue.
    ///
    /// This is the first part of a [`shutdown`](Server::shutdown), for programs with steps in between, such as leaving
    /// a cluster. It cannot be undone. Calls that clients sent before they received the go-away are served.
    #[doc(alias = "stop_accepting")]
    pub fn start_draining(&self) {
        self.shared.hooks.start_drain_hooks(&self.shared.host.application).detach_all();
        self.shared.life().drain(None);
    }

    /// Waits until no calls are in flight. After [`start_draining`](Server::start_draining), also waits until all
    /// clients have received their responses and disconnected.
    ///
    /// There is no timeout. Calls that complete at their first poll are not counted.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe.
    pub async fn wait_for_in_flight(&self) {
        let life = self.shared.life();
        let has_no_clients = || life.count(Unfinished::Arrival) == 0 && life.connections() == 0;
        life.wait_for(|| self.calls_in_flight() == 0 && (!life.is_draining() || has_no_clients())).await;
    }

    /// Stops the server without waiting for handlers, which are dropped at their next await. The port is free when this
    /// returns.
    ///
    /// Completed responses are still delivered. Requests whose handlers have not started fail with
    /// [`ErrorKind::Draining`](crate::ErrorKind::Draining), and a [`Client`](crate::Client) retries them on another
    /// connection. Calls with dropped handlers fail with [`ErrorKind::Connection`](crate::ErrorKind::Connection), like
    /// calls on a lost connection.
    ///
    /// This usually takes a few milliseconds. If a handler does not end, or a client does not acknowledge its
    /// responses, the connections are closed after a quarter of a second.
    ///
    /// Dropping the [`Server`] does the same in the background. Stopping twice has no further effect.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the server still stops.
    pub async fn shutdown_now(&self) {
        self.shared.life().stop();
        self.stopped().await;
        self.run_stop_hooks(Instant::now() + STOP_TIME).await;
    }

    /// Asks the clients to leave whenever only resumable streams are in flight. While other calls run, the streams cost
    /// no time, and those calls may need their items.
    async fn dismiss_resumable_streams(&self) -> Infallible {
        let life = self.shared.life();
        loop {
            sleep(TIME_TO_FINISH).await;
            if self.calls_in_flight() == life.count(Unfinished::ResumableStream) {
                life.leave_due.notify_waiters();
            }
        }
    }

    /// Waits until the gateways on the server's channel have sent their last responses.
    async fn wait_for_gateways(&self) {
        let life = self.shared.life();
        life.wait_for(|| life.count(Unfinished::Gateway) == 0).await;
    }

    /// Runs the `on_stopped` hooks, and waits for them until `deadline`.
    async fn run_stop_hooks(&self, deadline: Instant) {
        let mut told = self.shared.hooks.start_stop_hooks(&self.shared.host.application);
        let _ = timeout_at(deadline, join(&mut told)).await;
        told.detach_all();
    }

    /// Waits until the server has stopped.
    pub async fn stopped(&self) {
        self.stopped.wait().await;
    }
}

async fn join(hooks: &mut JoinSet<()>) {
    while let Some(ended) = hooks.join_next().await {
        if let Err(error) = ended {
            tracing::warn!(%error, "shutdown hook panicked");
        }
    }
}

/// The maximum time for stopping the server, including the time for closing the sockets on a busy machine.
const STOP_TIME: Duration = STOP_GRACE.saturating_add(STOP_GRACE_MIN);

/// The time in which a resumable stream may finish. It is a small part of the 10 s for which calls wait for a
/// restarting server.
const TIME_TO_FINISH: Duration = Duration::from_secs(2);
