//! The configuration of clients.

use std::sync::Arc;
use std::time::Duration;

use super::DEFAULT_TIMEOUT;
use super::client_transport::{TransportDraft, TransportSettings};
use super::connection::{ConnectionDraft, ConnectionSettings, connection_setters};
use super::limits::{self, in_range, optional_in_range};
use super::macros::setters;
use super::places::Places;
use crate::ConfigError;
use crate::sys::Backoff;
use crate::wire::MESSAGE_BYTES_DEFAULT;
use crate::wire::{DEPTH, DEPTH_DEFAULT};

/// A validated client configuration.
///
/// Create one with [`ClientConfig::builder`]; [`ClientConfig::trusting`] for a self-signed server; or
/// [`ClientConfig::development`] for experiments on one machine. Cloning is cheap.
#[derive(Debug, Clone)]
pub struct ClientConfig(Arc<ClientSettings>);

/// The settings of a [`ClientConfig`].
#[derive(Clone, Debug)]
pub(crate) struct ClientSettings {
    pub(crate) timeout: Option<Duration>,
    pub(crate) connect_timeout: Duration,
    pub(crate) message_bytes_max: usize,
    pub(crate) depth_max: u16,
    /// The minimum and maximum delay between attempts to connect.
    pub(crate) reconnect_backoff: (Duration, Duration),
    pub(crate) while_down: WhileDown,
    pub(crate) queue: QueueLimits,
    /// The number of lanes (QUIC streams that carry small calls), or `None` to choose it based on the round-trip time.
    pub(crate) lanes: Option<usize>,
    pub(crate) probing: Probing,
    pub(crate) connection: ConnectionSettings,
    pub(crate) transport: TransportSettings,
}

/// The treatment of a new call while the server is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WhileDown {
    /// It waits until its deadline.
    Wait,
    /// It waits for one attempt to connect.
    Try,
    Fail,
}

/// How a connection probes its peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probing {
    /// Probes become rarer while the connection is quiet. An idle one is probed only if it has `keep_alive`.
    Adaptive { keep_alive: Option<Duration> },
    /// The user has set the interval for calls in flight, which fail as soon as the peer is silent.
    Strict { interval: Option<Duration> },
}

/// The default interval of keep-alive packets. Firewalls and NAT devices often forget a flow after 30 s.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The limits that the user has set for waiting calls.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct QueueLimits {
    pub(crate) calls_max: Option<usize>,
    pub(crate) bytes_max: Option<usize>,
}

impl ClientConfig {
    /// Returns a builder. Except in a web page, it needs a trusted CA: call
    /// [`with_ca_cert`](ClientConfigBuilder::with_ca_cert), `with_trust_domain` or `with_system_roots`.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), rpcnet::ConfigError> {
    /// use std::time::Duration;
    /// use rpcnet::ClientConfig;
    ///
    /// let config = ClientConfig::builder()
    ///     .with_ca_cert("certs/ca.pem")
    ///     .with_server_name("localhost")
    ///     .with_timeout(Duration::from_secs(5))
    ///     .build()?;
    /// # let _ = config; Ok(()) }
    /// ```
    pub fn builder() -> ClientConfigBuilder {
        ClientConfigBuilder {
            timeout: None,
            connect_timeout: Duration::from_secs(10),
            message_bytes_max: MESSAGE_BYTES_DEFAULT,
            depth_max: DEPTH_DEFAULT,
            reconnect_backoff: RECONNECT_BACKOFF_DEFAULT,
            wait_for_ready: false,
            fail_fast: false,
            queued_calls_max: None,
            queued_bytes_max: None,
            transport: TransportDraft::default(),
            probe_interval: None,
            lanes: None,
            connection: ConnectionDraft::default(),
            places: Places::default(),
        }
    }

    /// Returns the [default timeout](ClientConfigBuilder::with_timeout) of calls.
    pub fn timeout(&self) -> Duration {
        self.0.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Returns the default timeout of calls if it was set.
    #[doc(hidden)]
    pub fn configured_timeout(&self) -> Option<Duration> {
        self.0.timeout
    }

    /// Returns a backoff from `min` to `max`, whose pauses do not exceed the maximum of the reconnection backoff.
    #[doc(hidden)]
    pub fn backoff_within(&self, min: Duration, max: Duration) -> Backoff {
        let (_, limit) = self.settings().reconnect_backoff;
        Backoff::new(min.min(limit), max.min(limit))
    }

    /// Returns the maximum size of a message in bytes.
    #[doc(hidden)]
    pub fn message_bytes_max(&self) -> usize {
        self.settings().message_bytes_max
    }

    /// Returns whether calls [wait for a connection](ClientConfigBuilder::with_wait_for_ready).
    pub fn wait_for_ready(&self) -> bool {
        self.0.while_down == WhileDown::Wait
    }

    /// Returns whether calls fail at once while the server is down.
    #[doc(hidden)]
    pub fn fails_fast(&self) -> bool {
        self.0.while_down == WhileDown::Fail
    }

    /// Returns how long a server may refuse connections before it counts as down, which is usually `default`.
    #[doc(hidden)]
    pub fn restart_time(&self, default: Duration) -> Duration {
        if self.fails_fast() { Duration::ZERO } else { default }
    }

    pub(crate) fn settings(&self) -> &ClientSettings {
        &self.0
    }

    /// Returns the same settings for a client that offers to serve calls.
    pub(crate) fn for_duplex(&self) -> Self {
        let connection = ConnectionSettings { is_duplex: true, ..self.0.connection.clone() };
        Self(Arc::new(ClientSettings { connection, ..ClientSettings::clone(&self.0) }))
    }
}

/// Builds a [`ClientConfig`]. [`build`](Self::build) validates all settings.
///
/// Most clients need only the first row. Settings without a link require a feature.
///
/// | purpose | settings |
/// |---|---|
/// | **start here** | [`with_ca_cert`](Self::with_ca_cert), [`with_server_name`](Self::with_server_name), [`with_timeout`](Self::with_timeout), [`with_max_message_size`](Self::with_max_message_size) |
/// | trusted servers and TLS | [`with_trust_domain`](Self::with_trust_domain), `with_system_roots`, [`with_cipher_suites`](Self::with_cipher_suites) |
/// | the client's certificate | [`with_cert_and_key`](Self::with_cert_and_key), [`with_identity`](Self::with_identity), [`with_certificate_reload_interval`](Self::with_certificate_reload_interval) |
/// | connecting | [`with_wait_for_ready`](Self::with_wait_for_ready), [`with_fail_fast`](Self::with_fail_fast), [`with_connect_timeout`](Self::with_connect_timeout), [`with_reconnect_backoff`](Self::with_reconnect_backoff), [`with_max_connection_age`](Self::with_max_connection_age), [`with_bind_addr`](Self::with_bind_addr), `with_tcp_fallback` |
/// | WebSocket (`websocket`) | `with_websocket_header`, `with_websocket_proxy`, `with_websocket_tls12` |
/// | silent servers | [`with_silence_timeout`](Self::with_silence_timeout), [`with_idle_timeout`](Self::with_idle_timeout), [`with_keep_alive_interval`](Self::with_keep_alive_interval), [`with_in_flight_probe_interval`](Self::with_in_flight_probe_interval) |
/// | limits of calls | [`with_max_depth`](Self::with_max_depth), [`with_max_queued_calls`](Self::with_max_queued_calls), [`with_max_queued_bytes`](Self::with_max_queued_bytes), [`with_max_streaming_calls_per_connection`](Self::with_max_streaming_calls_per_connection) |
/// | performance | [`with_unary_stream_count`](Self::with_unary_stream_count), [`with_connection_window_size`](Self::with_connection_window_size), [`with_stream_window_size`](Self::with_stream_window_size), [`with_max_mtu`](Self::with_max_mtu), [`with_congestion_controller`](Self::with_congestion_controller), [`with_busy_polling`](Self::with_busy_polling), `with_mutual_compression` |
/// | tests (`simulation`) | `with_simulated_network` |
///
/// Two settings set how long a peer may be silent. Use [`with_silence_timeout`](Self::with_silence_timeout), unless
/// running calls should still move away from a silent peer early.
#[derive(Debug, Clone)]
#[must_use = "nothing is configured until `build()` is called"]
pub struct ClientConfigBuilder {
    timeout: Option<Duration>,
    connect_timeout: Duration,
    message_bytes_max: usize,
    depth_max: u16,
    reconnect_backoff: (Duration, Duration),
    wait_for_ready: bool,
    fail_fast: bool,
    queued_calls_max: Option<usize>,
    queued_bytes_max: Option<usize>,
    /// `None` unless the program has set it.
    probe_interval: Option<Option<Duration>>,
    pub(crate) lanes: Option<usize>,
    pub(super) connection: ConnectionDraft,
    pub(super) transport: TransportDraft,
    pub(super) places: Places,
}

impl ClientConfigBuilder {
    setters! {
        /// Sets the default timeout of calls (default: 30 s). The timeout of a method or a call takes precedence.
        ///
        /// Must be between 1 ms and 30 days. For a call with a stream of responses, it only limits the time until the
        /// stream starts. For a call with a stream of requests and a single response, it limits the time from the last
        /// request to the response.
        ///
        /// Servers stop the handlers of unary calls after their own
        /// [`with_max_unary_timeout`](crate::ServerConfigBuilder::with_max_unary_timeout), which is 1 hour by default.
        #[doc(alias = "deadline")]
        pub fn with_timeout(timeout: Duration) => timeout = Some(timeout);

        /// Sets the timeout for establishing a connection, including the handshake (default: 10 s).
        ///
        /// Must be between 1 ms and 24 h. An attempt fails sooner if the host reports that nothing listens on the port
        /// (ICMP "port unreachable"). Firewalls may drop that report, and outside of Linux, the client waits only
        /// 100 ms for it.
        pub fn with_connect_timeout(timeout: Duration) => connect_timeout = timeout;

        /// Sets the interval of keep-alive packets on an idle connection (default: 10 s, or a third of the idle timeout
        /// if that is shorter).
        ///
        /// Keep-alive packets prevent the connection from being closed by the idle timeout. They also refresh its state
        /// in firewalls and NAT devices, which often expires after 30 s. Takes a `Duration` of at least 1 ms and less
        /// than an idle timeout that is set, or `None` to let idle connections close. Packets are sent more often if
        /// the server's idle timeout requires it.
        pub fn with_keep_alive_interval(interval: impl Into<Option<Duration>>)
            => connection.keep_alive_interval = Some(interval.into());

        /// Sets the maximum size of an encoded request or response, in bytes (default: 4 MiB). Must be between 1 byte
        /// and 1 GiB.
        pub fn with_max_message_size(bytes: usize) => message_bytes_max = bytes;

        /// Sets how deeply a response or a handler's error may be nested (default: 256). Each struct, enum, list and map
        /// is a level. Must be between 128 and 10,000.
        ///
        /// The calling thread should have 8 KiB of stack for each permitted level.
        pub fn with_max_depth(levels: u16) => depth_max = levels;

        /// Sets the minimum and maximum delay between attempts to reconnect (default: 20 ms and 10 s).
        ///
        /// Both must be between 1 ms and 24 h. The client makes the first attempt immediately after it has lost the
        /// connection. After that, the delay doubles from `min` to `max`. While calls are waiting for the connection,
        /// the delay is shorter: `min` plus a sixtieth of the time since the connection was lost, at most 500 ms. Each
        /// delay is shortened by up to half at random, so that the clients of a restarted server do not reconnect
        /// simultaneously. A successful attempt resets the delay only if the connection lasts longer than the next
        /// delay would have been.
        ///
        /// `max` also bounds the pauses of a `ClusterClient` and of a worker that dials in, and the interval at which
        /// further attempts start beside an unanswered one. That interval is at least 50 ms and two handshakes.
        pub fn with_reconnect_backoff(min: Duration, max: Duration) => reconnect_backoff = (min, max);

        /// Sets whether calls wait until their deadline while the server is unreachable (default: `false`).
        ///
        /// By default, calls wait for the result of the first attempt to reconnect. If the server refuses the
        /// connection, it may be restarting, so calls continue to wait until the [connect
        /// timeout](Self::with_connect_timeout) has passed. After that, each call waits for one more attempt, at most
        /// 1 s plus two handshakes. It then fails with [`Executed::No`](crate::Executed::No), so that callers can use
        /// another server, and waiting calls do not accumulate. Enable waiting if there is only one server.
        /// [`Client::connect`](crate::Client::connect) then also waits for the server, up to the connect timeout.
        pub fn with_wait_for_ready(wait: bool) => wait_for_ready = wait;

        /// Sets whether calls fail at once while the server is known to be down (default: `false`). Use this for
        /// callers that retry by themselves, or can call another server.
        ///
        /// A server is down from a refused or failed attempt to connect until one succeeds. Calls then fail with
        /// [`Executed::No`](crate::Executed::No), also during a short restart. The client keeps connecting at the
        /// [short delay](Self::with_reconnect_backoff) of waiting calls.
        ///
        /// Calls still wait for the first attempt after a loss, and for a silent server, which may only be slow.
        /// Cannot be combined with [`with_wait_for_ready`](Self::with_wait_for_ready).
        pub fn with_fail_fast(fail: bool) => fail_fast = fail;

        /// Sets how many calls may wait for a [slot](crate::ServerBuilder::slots) (default: 10,000). Further calls fail
        /// at once with [`ErrorKind::Overloaded`](crate::ErrorKind::Overloaded). Must be at least 1.
        ///
        /// If this or the size is set, a `ClusterClient` also limits the calls that wait for a worker, or at a
        /// worker's limit of calls per connection.
        pub fn with_max_queued_calls(calls: usize) => queued_calls_max = Some(calls);

        /// Limits the encoded size of the [waiting calls](Self::with_max_queued_calls), in bytes (default: 256 MiB).
        pub fn with_max_queued_bytes(bytes: usize) => queued_bytes_max = Some(bytes);

        /// Sets the interval of liveness probes while calls are in flight or streams are open, and makes these calls
        /// fail as soon as the server is silent (default: an adaptive interval, and calls wait).
        ///
        /// A server is silent if it acknowledges no packet for three QUIC probe timeouts (RFC 9002), and then for this
        /// interval or 200 ms, whichever is longer. A server that is slow to respond still acknowledges packets. New
        /// calls use a new connection.
        ///
        /// - **By default**, the interval grows from 100 ms to the keep-alive interval while no call or item passes, and
        ///   calls in flight wait for a silent server: see [`with_silence_timeout`](Self::with_silence_timeout).
        /// - **After a call of this method**, the client closes the connection to a silent server at once.
        ///
        /// When the connection closes, calls in flight fail with [`Executed::Maybe`](crate::Executed::Maybe), or are
        /// sent again if their method is `idempotent`.
        ///
        /// On Linux, a terminated server process is detected earlier if its host reports that nothing listens on the
        /// port (ICMP "port unreachable"), and the server does not respond within two probe timeouts.
        ///
        /// Takes a `Duration` from 1 ms to 24 h, or `None` to probe only at the [keep-alive
        /// interval](Self::with_keep_alive_interval). With `None`, the client also closes the connection to a silent
        /// server at once. A probe costs one small packet in each direction.
        pub fn with_in_flight_probe_interval(interval: impl Into<Option<Duration>>)
            => probe_interval = Some(interval.into());

        /// Sets the number of QUIC streams that carry small unary calls (default: one if the round-trip time is below
        /// 2 ms or the transport is not QUIC, otherwise four).
        ///
        /// Must be between 1 and 16. Calls on the same stream share packets, which is efficient. However, a lost packet
        /// delays all calls on its stream. More streams reduce the tail latency if the round-trip time is long. The
        /// additional streams are opened when two calls are in flight at the same time.
        ///
        /// Under packet loss, four streams have a lower p99 than one, and more than four brought no gain in a
        /// simulation.
        #[doc(alias = "lanes")]
        pub fn with_unary_stream_count(streams: usize) => lanes = Some(streams);
    }

    connection_setters!();

    /// Reads the certificates and validates all settings.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] that names the first invalid setting or file. That includes a certificate file that is
    /// missing or invalid, a key that does not match the certificate, and an expired certificate.
    pub fn build(self) -> Result<ClientConfig, ConfigError> {
        let places = self.places.clone();
        self.validate().map_err(|error| places.locate(error))
    }

    fn validate(self) -> Result<ClientConfig, ConfigError> {
        in_range("with_timeout", self.timeout.unwrap_or(DEFAULT_TIMEOUT), limits::CALL_TIMEOUT)?;
        in_range("with_connect_timeout", self.connect_timeout, limits::TIMEOUT)?;
        let (min, max) = self.reconnect_backoff;
        in_range("with_reconnect_backoff", min, limits::TIMEOUT)?;
        in_range("with_reconnect_backoff", max, min..=*limits::TIMEOUT.end())?;
        optional_in_range("with_in_flight_probe_interval", self.probe_interval.flatten(), limits::TIMEOUT)?;
        optional_in_range("with_max_queued_calls", self.queued_calls_max, 1..=u32::MAX as usize)?;
        optional_in_range("with_unary_stream_count", self.lanes, limits::LANES)?;
        in_range("with_max_message_size", self.message_bytes_max, limits::MESSAGE_BYTES)?;
        in_range("with_max_depth", self.depth_max, DEPTH)?;
        let while_down = self.while_down()?;
        // With a third of the default idle timeout, the connection survives the loss of two keep-alive packets. It is
        // also shorter than the usual UDP timeout of firewalls.
        let mut connection = self.connection.check(Some(KEEP_ALIVE_INTERVAL))?;
        if connection.has_default_idle_timeout {
            // The shorter timeout of the two ends applies.
            connection.idle_timeout = *limits::TIMEOUT.end();
        }
        Ok(ClientConfig(Arc::new(ClientSettings {
            transport: self.transport.check(&connection)?,
            timeout: self.timeout,
            connect_timeout: self.connect_timeout,
            message_bytes_max: self.message_bytes_max,
            depth_max: self.depth_max,
            reconnect_backoff: self.reconnect_backoff,
            while_down,
            queue: QueueLimits { calls_max: self.queued_calls_max, bytes_max: self.queued_bytes_max },
            probing: match self.probe_interval {
                Some(interval) => Probing::Strict { interval },
                None => Probing::Adaptive { keep_alive: connection.keep_alive_interval },
            },
            lanes: self.lanes,
            connection,
        })))
    }

    fn while_down(&self) -> Result<WhileDown, ConfigError> {
        match (self.wait_for_ready, self.fail_fast) {
            (false, false) => Ok(WhileDown::Try),
            (true, false) => Ok(WhileDown::Wait),
            (false, true) => Ok(WhileDown::Fail),
            (true, true) => {
                let reason = "`with_wait_for_ready` makes calls wait instead: remove one of the two settings";
                Err(ConfigError::setting("with_fail_fast", reason))
            }
        }
    }
}

/// The default minimum and maximum delay between attempts to reconnect. The first delays are short because a restarting
/// server is usually back within a second. The maximum is a compromise between the load that clients cause while the
/// server is down, and the time until they notice that it is available again.
const RECONNECT_BACKOFF_DEFAULT: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(10));

// Most of these tests generate an identity, which requires the feature `development`.
#[cfg(all(test, feature = "development"))]
mod tests {
    use super::*;
    use crate::Identity;

    fn message(builder: ClientConfigBuilder) -> String {
        builder.build().expect_err("invalid").to_string()
    }

    #[test]
    fn a_client_config_without_trusted_certificates_is_an_error() {
        assert!(message(ClientConfig::builder()).contains("call `with_ca_cert`"));
    }

    #[test]
    fn a_development_client_connects_only_to_loopback() {
        let config = ClientConfig::development().build().expect("valid");
        config.check_target(([127, 0, 0, 1], 1).into()).expect("loopback");
        config.check_target("[::1]:1".parse().expect("an address")).expect("loopback");
        let error = config.check_target(([10, 0, 0, 1], 1).into()).expect_err("another machine");
        assert!(error.to_string().contains("not to 10.0.0.1:1"), "{error}");
        let error = crate::RpcError::from(error);
        assert_eq!((error.kind(), error.executed()), (crate::ErrorKind::Configuration, crate::Executed::No));
        // The command recognizes the error by this advice.
        assert!(error.to_string().contains("with_ca_cert"), "{error}");
    }

    #[test]
    fn a_development_client_cannot_be_configured_with_trusted_certificates() {
        assert!(message(ClientConfig::development().with_ca_cert("ca.pem")).starts_with("with_ca_cert: "));
    }

    #[test]
    fn a_client_with_trusted_certificates_connects_to_any_address() {
        let identity = Identity::self_signed(["localhost"]).expect("made");
        let config = ClientConfig::trusting(&identity).build().expect("valid");
        config.check_target(([10, 0, 0, 1], 1).into()).expect("anywhere");
    }

    #[test]
    fn an_invalid_server_name_is_refused() {
        for name in ["", "https://localhost", "localhost:80", "a b", "-"] {
            let error = message(ClientConfig::development().with_server_name(name));
            assert!(error.contains(&format!("`{name}` is not a valid server name")), "{error}");
        }
        for name in ["localhost", "api.example.com", "127.0.0.1", "::1"] {
            ClientConfig::development().with_server_name(name).build().expect(name);
        }
    }

    #[test]
    fn durations_and_sizes_are_validated() {
        let base = ClientConfig::development;
        assert!(message(base().with_timeout(Duration::ZERO)).starts_with("with_timeout: 0ns"));
        assert!(message(base().with_connect_timeout(Duration::ZERO)).starts_with("with_connect_timeout: 0ns"));
        assert!(message(base().with_max_message_size(0)).starts_with("with_max_message_size: 0"));
        let [short, long] = [Duration::from_millis(1), Duration::from_secs(1)];
        assert!(
            message(base().with_reconnect_backoff(Duration::ZERO, long)).starts_with("with_reconnect_backoff: 0ns")
        );
        assert!(message(base().with_reconnect_backoff(long, short)).starts_with("with_reconnect_backoff: 1ms"));
        assert!(
            message(base().with_in_flight_probe_interval(Duration::ZERO))
                .starts_with("with_in_flight_probe_interval: 0ns")
        );
        assert!(message(base().with_unary_stream_count(17)).starts_with("with_unary_stream_count: 17"));
        assert!(message(base().with_fail_fast(true).with_wait_for_ready(true)).starts_with("with_fail_fast: "));
        assert!(message(base().with_bind_addr("x")).starts_with("with_bind_addr: `x`"));
    }

    #[test]
    fn keep_alive_is_enabled_by_default() {
        let interval =
            |builder: ClientConfigBuilder| builder.build().expect("valid").settings().connection.keep_alive_interval;
        assert_eq!(interval(ClientConfig::development()), Some(Duration::from_secs(10)));
        assert_eq!(interval(ClientConfig::development().with_keep_alive_interval(None)), None);
        let five = Duration::from_secs(5);
        assert_eq!(interval(ClientConfig::development().with_keep_alive_interval(five)), Some(five));
    }
}
