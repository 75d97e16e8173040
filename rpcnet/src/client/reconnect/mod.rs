//! Replaces a client's connection when it is lost.

mod backoff;
mod managed;
mod state;

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, timeout};

use super::{
    connect::{connect, connect_hedged, timed_out},
    duplex::Services,
};
use crate::{
    ClientConfig, ErrorKind, RpcError, Target,
    log_limit::LogLimit,
    session::calling::{Connection, LoadReports, tasks_dropped},
};
pub use backoff::Backoff;
use backoff::Pause;
pub(super) use managed::{ManagedConnection, State};
pub use state::{ConnectionState, ConnectionWatch};

/// Opens the first connection of a client, and returns it with the duration of the handshake.
pub(super) async fn connect_first(
    target: &Target,
    config: &ClientConfig,
) -> Result<(Arc<Connection>, Duration), RpcError> {
    let (settings, load_reports) = (config.settings(), LoadReports::default());
    if !settings.wait_for_ready {
        return connect(target, config, &load_reports).await;
    }
    // The server may not have started yet, so failed attempts are repeated until the timeout.
    let mut last = None;
    let attempts = async {
        let started = Instant::now();
        let mut backoff = Backoff::new(settings.reconnect_backoff.0, settings.reconnect_backoff.1);
        loop {
            sleep(backoff.next(started.elapsed(), rand::random()).wanted).await;
            match connect_hedged(target, config, &load_reports, Duration::ZERO, usize::MAX).await {
                Err(error) if !super::connect::is_permanent(&error) => last = Some(error),
                ended => return ended,
            }
        }
    };
    let connected = timeout(settings.connect_timeout, attempts).await;
    connected.unwrap_or_else(|_| Err(last.unwrap_or_else(|| timed_out(target, settings.connect_timeout))))
}

/// The task that opens new connections for a client.
pub(super) struct ReconnectTask {
    managed: Arc<ManagedConnection>,
    target: Target,
    config: ClientConfig,
    backoff: Backoff,
    /// The duration of the last handshake.
    handshake: Duration,
    services: Option<Services>,
}

impl ReconnectTask {
    pub(super) fn new(
        managed: Arc<ManagedConnection>,
        target: Target,
        config: ClientConfig,
        handshake: Duration,
        services: Option<Services>,
    ) -> Self {
        let (min, max) = config.settings().reconnect_backoff;
        Self { managed, target, config, backoff: Backoff::new(min, max), handshake, services }
    }

    /// Runs until the client is dropped or closed, which aborts the task, or until the server of its services stops.
    pub(super) async fn run(mut self, connection: Arc<Connection>) {
        let Some(services) = self.services.clone() else { return self.follow(connection).await };
        let reason = tokio::select! {
            () = self.follow(connection) => return,
            reason = services.stopped() => reason,
        };
        self.managed.set(State::Closed(reason));
    }

    async fn follow(&mut self, mut connection: Arc<Connection>) {
        loop {
            if let Some(services) = &self.services {
                services.serve(&connection);
            }
            let since = Instant::now();
            // The next connection may have to use the same port.
            let _port = connection.local_port();
            // The reference is weak, because a draining connection closes when its last reference is dropped.
            let (previous, drained) = (Arc::downgrade(&connection), connection.drained());
            let carrier = connection.carrier();
            drop(connection);
            let reason = drained.await;
            // Without keep-alive, idle connections are expected to close.
            let has_keep_alive = self.config.settings().connection.keep_alive_interval.is_some();
            if has_keep_alive
                && reason.kind() != ErrorKind::Draining
                && let Some(suppressed) = LOG.next_line("connection lost")
            {
                tracing::warn!(target = %self.target, %carrier, %reason, suppressed, "connection lost; reconnecting");
            }
            // This discards no request that is still needed: waiting calls are counted separately, and observers repeat
            // their request when the state changes.
            self.managed.discard_request();
            self.managed.set(State::Connecting(reason));
            self.backoff.on_lost(since.elapsed());
            if !has_keep_alive && self.services.is_none() {
                // The next connection is opened when a call needs it. A client that serves cannot know that.
                self.managed.wait_for_demand().await;
            }
            connection = self.reconnect().await;
            self.managed.set(State::Connected(Arc::clone(&connection)));
            if let Some(previous) = previous.upgrade() {
                previous.set_substitute();
            }
        }
    }

    async fn reconnect(&mut self) -> Arc<Connection> {
        let lost = Instant::now();
        let mut refused = None::<RpcError>;
        loop {
            let Pause { wanted, idle } = self.backoff.next(lost.elapsed(), rand::random());
            // A server that refuses connections may be restarting. Calls wait for it as long as for a server that does
            // not respond.
            let is_down = lost.elapsed() + wanted >= self.config.settings().connect_timeout;
            if let Some(error) = refused.clone() {
                self.managed.set(if is_down { State::BackingOff(error) } else { State::Connecting(error) });
            }
            sleep(wanted).await;
            if let Some(error) = refused.filter(|_| is_down) {
                // A server that refuses connections responds quickly, so the next call can wait for another attempt.
                self.managed.set(State::Idle(error));
            }
            let _ = timeout(idle.saturating_sub(wanted), self.managed.wait_for_demand()).await;
            let config = Services::config(self.services.as_ref().map(|services| &*services.host), &self.config);
            let connected =
                connect_hedged(&self.target, &config, &LoadReports::default(), self.handshake, usize::MAX).await;
            let error = match connected {
                Ok((connection, handshake)) => {
                    self.handshake = handshake;
                    return connection;
                }
                Err(error) => error,
            };
            // A refusal is not logged as a warning at first, because a restarting server refuses connections for a
            // short time.
            let may_restart = error.is_refusal() && !is_down;
            match if may_restart { None } else { LOG.next_line("reconnecting failed") } {
                Some(suppressed) => tracing::warn!(target = %self.target, %error, suppressed, "reconnecting failed"),
                None => tracing::debug!(target = %self.target, %error, "reconnecting failed"),
            }
            refused = error.is_refusal().then(|| error.clone());
            if refused.is_none() {
                self.managed.set(State::BackingOff(error));
            }
        }
    }
}

/// Limits the log lines of all clients together, because all connections to a server are lost at the same time.
static LOG: LogLimit = LogLimit::new();

impl Drop for ReconnectTask {
    /// Fails the calls that are waiting for a connection if the client was dropped or the runtime was shut down.
    fn drop(&mut self) {
        self.managed.set(State::Closed(tasks_dropped()));
    }
}

#[cfg(all(test, feature = "development"))]
mod tests {
    use std::time::Duration;

    use crate::{Client, ClientConfig, Server, ServerConfig, target::TEST_HOSTS};

    async fn serve(name: &'static str) -> Server {
        let config = ServerConfig::development().build().expect("valid");
        let server = Server::builder(config).register("name", move |_| async move { Ok(name) });
        server.start().await.expect("a free port")
    }

    #[tokio::test]
    async fn client_follows_the_host_name_to_another_address() {
        let (old, new) = (serve("old").await, serve("new").await);
        TEST_HOSTS.lock().push(("moving.test", old.local_addr()));
        let config = ClientConfig::development().build().expect("valid");
        let client = Client::connect("moving.test:1", config).await.expect("the server runs");
        assert_eq!(client.call("name", "").await.expect("a response"), "old");
        TEST_HOSTS.lock().push(("moving.test", new.local_addr()));
        old.shutdown(Duration::from_secs(60)).await;
        assert_eq!(client.call("name", "").await.expect("a response"), "new");
        assert_eq!(client.peer_addr(), new.local_addr());
    }

    #[tokio::test]
    async fn calls_wait_while_the_host_name_of_a_restarting_server_has_no_address() {
        let (old, new) = (serve("old").await, serve("new").await);
        TEST_HOSTS.lock().push(("restarting.test", old.local_addr()));
        let config = ClientConfig::development().build().expect("valid");
        let client = Client::connect("restarting.test:1", config).await.expect("the server runs");
        TEST_HOSTS.lock().push(("restarting.test", ([127, 0, 0, 1], 0).into()));
        old.shutdown(Duration::from_secs(60)).await;
        let call = client.call("name", "");
        tokio::pin!(call);
        let early = tokio::time::timeout(Duration::from_millis(300), &mut call).await;
        assert!(early.is_err(), "it does not wait: {early:?}");
        TEST_HOSTS.lock().push(("restarting.test", new.local_addr()));
        assert_eq!(call.await.expect("a response"), "new");
    }
}
