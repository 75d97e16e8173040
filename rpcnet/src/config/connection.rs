//! The settings of QUIC connections, which clients and servers have in common.

use std::time::Duration;

use super::limits::{self, in_range, optional_in_range};
use crate::ConfigError;
use crate::wire::{Compression, LANES_MAX, RESERVED_STREAMS};

/// The congestion control algorithm of a connection. Unless one is set, each path gets the one that suits it.
///
/// Without `with_congestion_controller`, each path gets the better one for its round trip. The `Default` of this type
/// always selects Cubic.
///
/// NewReno is not available: the QUIC library (s2n-quic) does not implement it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CongestionController {
    /// CUBIC (RFC 9438). It reduces the rate after packet loss, like TCP on most systems.
    #[default]
    Cubic,
    /// BBR version 2. It adapts the rate to the measured bandwidth, which is faster if the round-trip time is long and
    /// packets are lost at random.
    Bbr,
}

/// A cipher suite of TLS 1.3.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum CipherSuite {
    /// AES-GCM with 128-bit keys. The fastest cipher suite on processors with AES instructions, which nearly all
    /// servers have.
    Aes128Gcm,
    /// AES-GCM with 256-bit keys.
    Aes256Gcm,
    /// ChaCha20-Poly1305. The fastest cipher suite on processors without AES instructions.
    ChaCha20Poly1305,
}

/// The connection settings of a builder, before they are validated.
#[derive(Debug, Clone, Default)]
pub(crate) struct ConnectionDraft {
    /// The settings, except for those below.
    pub(crate) settings: ConnectionSettings,
    /// The interval of keep-alive packets. `None` selects the default, and `Some(None)` disables keep-alive.
    pub(crate) keep_alive_interval: Option<Option<Duration>>,
    /// The idle timeout, if the user has set it.
    pub(crate) timeout: Option<Timeout>,
    /// The maximum age of a connection. `None` selects the default, and `Some(None)` disables the limit.
    pub(crate) age_max: Option<Option<Duration>>,
}

/// The time after which a connection without received packets is closed, by the method that has set it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Timeout {
    Idle(Duration),
    Silence(Duration),
}

/// Validated connection settings. For the MTU, the windows and the controller, `None` selects the default. Other optional settings are
/// disabled if they are `None`.
#[derive(Debug, Clone)]
pub(crate) struct ConnectionSettings {
    pub(crate) idle_timeout: Duration,
    /// Whether the user has set no timeout. Connections within one machine then have none.
    pub(crate) has_default_idle_timeout: bool,
    /// How long running calls stay with a silent peer before they also start elsewhere.
    pub(crate) tolerated_silence: Duration,
    pub(crate) keep_alive_interval: Option<Duration>,
    /// Whether the user has neither set the keep-alive interval nor disabled it.
    pub(crate) has_default_keep_alive: bool,
    pub(crate) max_mtu: Option<u16>,
    /// The maximum time to wait for a reply without sleeping. Zero disables busy polling.
    pub(crate) busy_polling: Duration,
    pub(crate) congestion_controller: Option<CongestionController>,
    pub(crate) connection_window_bytes: Option<u32>,
    pub(crate) stream_window_bytes: Option<u32>,
    /// The maximum number of concurrent streaming calls.
    pub(crate) streams_max: u32,
    /// The cipher suites in order of preference. Never empty.
    pub(crate) cipher_suites: Vec<CipherSuite>,
    /// The age at which a connection is replaced.
    pub(crate) age_max: Option<Duration>,
    /// How often the certificate files are read again.
    pub(crate) certificate_reload_interval: Option<Duration>,
    /// The compression of large messages, if the peer supports it as well.
    pub(crate) compression: Compression,
    /// Whether the end that has accepted a connection may call the other one, too.
    pub(crate) is_duplex: bool,
    /// Whether to use turmoil's simulated network.
    #[cfg(feature = "simulation")]
    pub(crate) simulated_network: bool,
}

impl Default for ConnectionSettings {
    fn default() -> Self {
        Self {
            idle_timeout: Duration::from_secs(30),
            has_default_idle_timeout: true,
            tolerated_silence: Duration::ZERO,
            keep_alive_interval: None,
            has_default_keep_alive: true,
            max_mtu: None,
            busy_polling: Duration::ZERO,
            congestion_controller: None,
            connection_window_bytes: None,
            stream_window_bytes: None,
            streams_max: STREAMS_DEFAULT,
            cipher_suites: vec![CipherSuite::Aes128Gcm, CipherSuite::Aes256Gcm, CipherSuite::ChaCha20Poly1305],
            age_max: None,
            certificate_reload_interval: None,
            compression: Compression::None,
            is_duplex: false,
            #[cfg(feature = "simulation")]
            simulated_network: false,
        }
    }
}

impl ConnectionDraft {
    /// Validates all settings. `keep_alive_default` is the keep-alive interval that applies if the user has not set
    /// one.
    pub(crate) fn check(self, keep_alive_default: Option<Duration>) -> Result<ConnectionSettings, ConfigError> {
        let Self { mut settings, keep_alive_interval, timeout, age_max } = self;
        settings.has_default_idle_timeout = timeout.is_none();
        match timeout {
            Some(Timeout::Idle(timeout)) => {
                in_range("with_idle_timeout", timeout, limits::TIMEOUT)?;
                settings.idle_timeout = timeout;
            }
            Some(Timeout::Silence(timeout)) => {
                in_range("with_silence_timeout", timeout, limits::TIMEOUT)?;
                settings.idle_timeout = timeout;
                settings.tolerated_silence = timeout;
            }
            None => settings.idle_timeout = default_idle_timeout(settings.idle_timeout, keep_alive_interval.flatten()),
        }
        optional_in_range("with_max_mtu", settings.max_mtu, limits::MTU)?;
        in_range("with_busy_polling", settings.busy_polling, limits::BUSY_POLLING)?;
        optional_in_range("with_connection_window_size", settings.connection_window_bytes, limits::WINDOW_BYTES)?;
        optional_in_range("with_stream_window_size", settings.stream_window_bytes, limits::WINDOW_BYTES)?;
        in_range("with_max_streaming_calls_per_connection", settings.streams_max, limits::STREAMS_PER_CONNECTION)?;
        if settings.cipher_suites.is_empty() {
            let reason = "the list is empty: pass at least one cipher suite";
            return Err(ConfigError::setting("with_cipher_suites", reason));
        }
        optional_in_range("with_certificate_reload_interval", settings.certificate_reload_interval, limits::TIMEOUT)?;
        settings.age_max = age_max.flatten();
        optional_in_range("with_max_connection_age", settings.age_max, limits::CONNECTION_AGE)?;
        // The default must be shorter than the idle timeout, and tolerate two lost packets.
        let default = keep_alive_default.map(|interval| interval.min(settings.idle_timeout / 3));
        settings.keep_alive_interval = keep_alive_interval.unwrap_or(default);
        settings.has_default_keep_alive = keep_alive_interval.is_none();
        if let Some(Some(interval)) = keep_alive_interval {
            check_keep_alive(interval, settings.idle_timeout)?;
        }
        Ok(settings)
    }
}

/// Returns `default`, or a timeout that tolerates two lost keep-alive packets if none would be sent within `default`.
fn default_idle_timeout(default: Duration, keep_alive_interval: Option<Duration>) -> Duration {
    match keep_alive_interval {
        Some(interval) if interval >= default => interval.saturating_mul(3).min(*limits::TIMEOUT.end()),
        _ => default,
    }
}

fn check_keep_alive(interval: Duration, idle_timeout: Duration) -> Result<(), ConfigError> {
    let min = *limits::TIMEOUT.start();
    if interval >= min && interval < idle_timeout {
        return Ok(());
    }
    let reason = format!(
        "{interval:?} is out of range: use {min:?} or more, and less than the idle timeout ({idle_timeout:?}), or None"
    );
    Err(ConfigError::setting("with_keep_alive_interval", reason))
}

impl ConnectionSettings {
    pub(crate) fn is_simulated(&self) -> bool {
        #[cfg(feature = "simulation")]
        return self.simulated_network;
        #[cfg(not(feature = "simulation"))]
        return false;
    }

    /// Returns the number of bidirectional QUIC streams that a client may open. It allows the maximum number of
    /// streaming calls, and some large unary calls. Clients leave a tenth of it free for the latter.
    pub(crate) fn quic_streams_max(&self) -> u64 {
        let streaming_calls = u64::from(self.streams_max);
        let lasting = streaming_calls + 1 + LANES_MAX as u64;
        (streaming_calls + RESERVED_STREAMS as u64).max(lasting + (lasting - 1) / 9)
    }

    /// Returns the age at which a connection is replaced, if there is a maximum. `random` is a number between 0 and 1.
    /// It ensures that connections that were opened at the same time are replaced at different times.
    pub(crate) fn replacement_age(&self, random: f64) -> Option<Duration> {
        Some(self.age_max?.mul_f64(0.8 + 0.1 * random))
    }
}

/// The default maximum number of concurrent streaming calls. It is enough for the subscriptions of most clients.
const STREAMS_DEFAULT: u32 = 1024;

/// Defines the builder methods that client and server have in common. `self.connection` is a [`ConnectionDraft`].
/// `Duration` and `setters` must be in scope.
macro_rules! connection_setters {
    () => {
        setters! {
            /// Sets how long a peer may be silent, for example because it computes or is in a tunnel (default: 30 s for
            /// servers, and the server's value for clients). Unix sockets, plugins and local streams have no limit by
            /// default, because the system reports their end.
            ///
            /// Must be between 1 ms and 24 h. A connection on which nothing has arrived for this time is closed. If
            /// both peers set it, the shorter value applies. Until then, new calls avoid a silent peer, and running
            /// calls wait for it.
            ///
            /// Without this setting, a running `idempotent` call also starts on another worker or connection within
            /// two seconds of silence, and a resumable stream moves there. With it, the calls of this end stay with
            /// the silent peer, so that expensive work is not done twice. A resumable stream still moves if that peer
            /// answers on a new connection.
            pub fn with_silence_timeout(timeout: Duration)
                => connection.timeout = Some(crate::config::Timeout::Silence(timeout));

            /// Sets how long a peer may be silent before its connection is closed (default: 30 s for servers, the
            /// server's value for clients, and no limit on Unix sockets, plugins and local streams).
            ///
            /// Must be between 1 ms and 24 h. This is the same timeout as that of
            /// [`with_silence_timeout`](Self::with_silence_timeout), but running calls still leave a silent peer early.
            /// Prefer `with_silence_timeout`, unless a fast failover matters more than work that is done twice.
            ///
            /// Clients send [keep-alive packets](Self::with_keep_alive_interval), so the server disconnects unreachable
            /// clients, but not idle ones.
            #[doc(alias = "with_max_idle_timeout")]
            pub fn with_idle_timeout(timeout: Duration)
                => connection.timeout = Some(crate::config::Timeout::Idle(timeout));

            /// Sets the flow control window of a connection, in bytes (default: 64 MiB for clients, 18 MiB for servers,
            /// and 82 MiB for calls in both directions).
            ///
            /// Must be between 16 KiB and 4 GiB - 1. The window limits the number of unread bytes that the peer may
            /// send on all streams together. For full throughput, it must be at least the bandwidth multiplied by the
            /// round-trip time. Streams that are not read get only a part of it.
            pub fn with_connection_window_size(bytes: u32) => connection.settings.connection_window_bytes = Some(bytes);

            /// Sets the flow control window of a single stream, in bytes (default: 1 MiB, which grows to 4 MiB on a long
            /// path). A window that you set does not grow.
            ///
            /// Must be between 16 KiB and 4 GiB - 1. A stream carries at most one window per round trip, so the default
            /// permits over 30 MB/s at 100 ms. For more, raise it at both ends, and keep the
            /// [connection's window](Self::with_connection_window_size) larger. Over QUIC, this setting is also the
            /// size of each stream's send buffer, which has at least 1 MiB. A stream that the peer does not read takes
            /// this much memory at each end, and counts towards a server's memory limit.
            ///
            /// Use at least 1 MiB. With a smaller window, cancelling a call whose stream is not read can close the
            /// whole connection: s2n-quic 1.91 then sends a final size beyond the window.
            pub fn with_stream_window_size(bytes: u32) => connection.settings.stream_window_bytes = Some(bytes);

            /// Sets the maximum number of concurrent streaming calls on a connection (default: 1,024).
            ///
            /// Must be between 1 and 1,000,000. The smaller value of the two peers applies. Further streaming calls
            /// wait until another one ends, or fail at their deadline. The first call that has to wait is logged. Unary
            /// calls do not count, whatever their size: see
            /// [`with_max_unary_calls_per_connection`](crate::ServerConfigBuilder::with_max_unary_calls_per_connection).
            pub fn with_max_streaming_calls_per_connection(calls: u32) => connection.settings.streams_max = calls;
        }

        /// Sets whether large messages are compressed if the peer enables this as well (default: `false`).
        ///
        /// Requests and responses of more than 64 KiB are then compressed with LZ4 if this makes them smaller. The
        /// items of streams are not compressed. Compression saves time if the network carries less than about 2 Gbit/s,
        /// and costs CPU time otherwise.
        ///
        /// Do not enable it for messages that contain both a secret and text from an attacker who can observe the
        /// traffic. The size of such a message reveals whether the text occurs in the secret (compare CRIME and BREACH,
        /// attacks on HTTPS). Do not enable it for untrusted clients either, because a small request can expand to the
        /// maximum message size.
        ///
        /// LZ4 needs little CPU time, and has an implementation in safe Rust. To measure its cost, run
        /// `cargo run --release -p rpcnet --features compression --example compression` in rpcnet's repository.
        ///
        /// Requires the feature `compression`.
        #[cfg(feature = "compression")]
        pub fn with_mutual_compression(mut self, enabled: bool) -> Self {
            use crate::wire::Compression;
            self.connection.settings.compression = if enabled { Compression::Lz4 } else { Compression::None };
            self
        }
    };
}
pub(crate) use connection_setters;

/// Like [`connection_setters`], for the settings of QUIC and TLS, which a browser lacks.
#[cfg(not(browser))]
macro_rules! transport_setters {
    () => {
        setters! {
            /// Sets the maximum packet size in bytes, including IP and UDP headers (default: 1500; on loopback 16000
            /// on Linux, and 9000 elsewhere).
            ///
            /// Must be between 1228 and 65,535. The connection discovers the packet size that the path supports
            /// (RFC 8899), so a value that is too high only costs a few lost probes. In networks with jumbo frames,
            /// 9000 on both sides speeds up messages of more than 1 KiB. Only QUIC uses this setting.
            pub fn with_max_mtu(mtu: u16) => connection.settings.max_mtu = Some(mtu);

            /// Waits for replies without sleeping, for up to `duration` at a time (default: zero, which disables it).
            ///
            /// Waking a sleeping thread often takes longer than a round trip in a fast network. With busy polling on
            /// both sides, sequential calls between two processes on the same machine took a quarter less time in a
            /// benchmark (64 bytes, two cores). Start with 200 us. The maximum is 1 ms. If replies usually take longer
            /// than `duration`, the endpoint rarely polls, and the setting has little effect.
            ///
            /// While it waits, the endpoint keeps a CPU core busy and blocks the thread on which it runs: a worker of
            /// the application's tokio runtime, or an [IO thread](crate::ServerConfigBuilder::with_io_threads). Do not
            /// use it where CPU time is limited or shared, or for many concurrent calls. Only QUIC uses this setting.
            #[doc(alias = "busy_poll")]
            pub fn with_busy_polling(duration: Duration) => connection.settings.busy_polling = duration;

            /// Sets the congestion control algorithm for sending (default: CUBIC if the round trip is below 2 ms or the
            /// network is simulated, and otherwise BBR). The peer may use a different one. Only QUIC uses this setting.
            pub fn with_congestion_controller(controller: crate::CongestionController)
                => connection.settings.congestion_controller = Some(controller);

            /// Sets the TLS 1.3 cipher suites, in order of preference (default: AES-128-GCM, AES-256-GCM,
            /// ChaCha20-Poly1305).
            ///
            /// Over QUIC, a client also has to offer AES-128-GCM. If it is not in this list and the server chooses it,
            /// the client closes the connection before the first call, and only TCP can connect.
            pub fn with_cipher_suites(suites: impl IntoIterator<Item = crate::CipherSuite>)
                => connection.settings.cipher_suites = suites.into_iter().collect();

            /// Sets the age at which a connection is replaced (default: one hour for a server that verifies client
            /// certificates, otherwise `None`).
            ///
            /// Takes a `Duration` from 1 s to 30 days, or `None` to keep connections open. Certificates are verified
            /// when a connection is opened, so this setting limits how long a peer is trusted after its CA was removed
            /// or its certificate has expired.
            ///
            /// The replacement begins at 80 to 90% of the age, at random, so that not all clients reconnect at once.
            /// New calls then wait for a new connection, and fail only if none can be opened. Calls and streams in
            /// flight continue on the old one. When the old connection reaches the full age, and again after each
            /// further period of this length, the peer's certificate is verified again. If it is no longer trusted, the
            /// connection is closed.
            pub fn with_max_connection_age(age: impl Into<Option<Duration>>) => connection.age_max = Some(age.into());

            /// Sets how often certificate and key files are read again (default: `None`, only when the configuration is
            /// built).
            ///
            /// Takes a `Duration` from 1 ms to 24 h, or `None`. If any file has changed, all of them are validated and
            /// then replaced together, as by `reload_certificates`. If one is invalid, a warning is logged and the
            /// previous certificates stay in use. A server checks the files in the background, and a client before it
            /// connects.
            pub fn with_certificate_reload_interval(interval: impl Into<Option<Duration>>)
                => connection.settings.certificate_reload_interval = interval.into();

            /// Uses the simulated network of [turmoil](https://docs.rs/turmoil/0.7) (default: the system's network).
            /// Client and server must both use it, and run on hosts of the simulation.
            ///
            /// Everything runs on the runtime of the simulated host and in its virtual time, without IO threads.
            /// Clients connect by the name or address of a host. Certificates are verified, so the server needs an
            /// identity for its host's name. Configure a latency above zero, and a socket capacity (`udp_capacity`) of
            /// a few hundred packets.
            ///
            /// A simulation with the same seed has the same faults at the same times, but not the same packets: keys,
            /// connection ids and the jitter of reconnecting use the system's random numbers.
            ///
            /// A server without a port and the clients of `Target::from_streams` need no turmoil. With this setting,
            /// they work with tokio's paused clock, which would not wait for the server's IO thread.
            ///
            /// Requires the feature `simulation`.
            #[cfg(feature = "simulation")]
            pub fn with_simulated_network() => connection.settings.simulated_network = true;
        }
    };
}
#[cfg(not(browser))]
pub(crate) use transport_setters;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_keep_alive_is_shorter_than_the_idle_timeout() {
        let mut draft = ConnectionDraft::default();
        draft.settings.idle_timeout = Duration::from_secs(6);
        let settings = draft.check(Some(Duration::from_secs(10))).expect("valid");
        assert_eq!(settings.keep_alive_interval, Some(Duration::from_secs(2)));
    }

    #[test]
    fn a_keep_alive_interval_as_long_as_the_idle_timeout_is_refused() {
        let interval = Some(Some(Duration::from_secs(30)));
        let timeout = Some(Timeout::Idle(Duration::from_secs(30)));
        let draft = ConnectionDraft { keep_alive_interval: interval, timeout, ..ConnectionDraft::default() };
        let message = draft.check(None).expect_err("as long as the idle timeout").to_string();
        assert!(message.starts_with("with_keep_alive_interval: 30s is out of range"), "{message}");
    }

    #[test]
    fn a_long_keep_alive_interval_extends_the_default_idle_timeout() {
        for (interval, idle_timeout) in [(29, 30), (30, 90), (600, 1800)] {
            let keep_alive_interval = Some(Some(Duration::from_secs(interval)));
            let draft = ConnectionDraft { keep_alive_interval, ..ConnectionDraft::default() };
            assert_eq!(draft.check(None).expect("valid").idle_timeout.as_secs(), idle_timeout);
        }
    }

    #[test]
    fn connections_are_replaced_before_their_maximum_age() {
        let draft = ConnectionDraft { age_max: Some(Some(Duration::from_secs(100))), ..ConnectionDraft::default() };
        let settings = draft.check(None).expect("valid");
        let [first, last] = [0.0, 1.0].map(|random| settings.replacement_age(random).expect("a maximum").as_secs_f64());
        assert!((79.9..80.1).contains(&first) && (89.9..90.1).contains(&last), "{first} {last}");
    }

    #[test]
    fn keep_alive_can_be_disabled() {
        let draft = ConnectionDraft { keep_alive_interval: Some(None), ..ConnectionDraft::default() };
        assert_eq!(draft.check(Some(Duration::from_secs(10))).expect("valid").keep_alive_interval, None);
    }

    #[test]
    fn an_mtu_below_the_minimum_of_quic_is_refused() {
        let mut draft = ConnectionDraft::default();
        draft.settings.max_mtu = Some(1200);
        let message = draft.check(None).expect_err("too small").to_string();
        assert_eq!(message, "with_max_mtu: 1200 is out of range: use 1228 to 65535");
    }
}
