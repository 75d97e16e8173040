//! The keys that the sections `[server]` and `[client]` have in common.

use super::{Settings, Value};
use crate::{CipherSuite, ConfigError, CongestionController, Pem};

/// Defines `SECTION` with the given keys and the keys that clients and servers have in common, and the function `load`,
/// which returns a builder with these settings.
macro_rules! section {
    ($name:literal, $config:ty, $builder:ty, [$($own:expr),* $(,)?]) => {
        pub(super) fn load(input: &Input) -> Result<$builder, ConfigError> {
            apply(&SECTION.read(input)?, <$config>::builder())
        }

        pub(super) fn apply(settings: &super::Settings, defaults: $builder) -> Result<$builder, ConfigError> {
            let mut builder = SECTION.apply(settings, defaults)?;
            if let Some((certificate, key)) = super::connection::cert_and_key(settings)? {
                builder = builder.with_cert_and_key(certificate, key);
            }
            builder.places = settings.places();
            Ok(builder)
        }

        pub(super) const SECTION: super::Section<$builder> = super::Section { name: $name, keys: KEYS };

        const KEYS: &[super::Key<$builder>] = &[
            // This key must be the first, because it replaces the builder.
            #[cfg(feature = "development")]
            ("development", |builder, value| Ok(if value.parse()? { <$config>::development() } else { builder })),
            // This key replaces the builder as well.
            super::connection::with_feature!("tcp", "without_tls", |builder, value| {
                Ok(if value.parse()? { <$config>::without_tls() } else { builder })
            }),
            super::connection::with_feature!("tcp", "tcp_fallback", |builder, value| {
                Ok(builder.with_tcp_fallback(value.parse()?))
            }),
            // The smallest budget of a server depends on this key.
            ("max_message_size", |builder, value| Ok(builder.with_max_message_size(value.bytes()?))),
            $($own,)*
            // These keys are only listed here. The function `load` passes their values to the builder.
            ("cert", |builder, _| Ok(builder)),
            ("key", |builder, _| Ok(builder)),
            ("bind_addr", |builder, value| Ok(builder.with_bind_addr(value.string()?))),
            ("max_depth", |builder, value| Ok(builder.with_max_depth(value.parse()?))),
            ("idle_timeout", |builder, value| Ok(builder.with_idle_timeout(value.duration()?))),
            ("silence_timeout", |builder, value| Ok(builder.with_silence_timeout(value.duration()?))),
            ("keep_alive_interval", |builder, value| Ok(builder.with_keep_alive_interval(value.optional_duration()?))),
            ("max_mtu", |builder, value| Ok(builder.with_max_mtu(value.parse()?))),
            ("busy_polling", |builder, value| Ok(builder.with_busy_polling(value.duration()?))),
            ("transit_limit", |builder, value| super::connection::ignore_transit_limit($name, value).map(|()| builder)),
            ("congestion_controller", |builder, value| {
                Ok(builder.with_congestion_controller(value.one_of(super::connection::CONGESTION_CONTROLLERS)?))
            }),
            ("connection_window_size", |builder, value| Ok(builder.with_connection_window_size(value.bytes()?))),
            ("stream_window_size", |builder, value| Ok(builder.with_stream_window_size(value.bytes()?))),
            ("max_streaming_calls_per_connection", |builder, value| Ok(builder.with_max_streaming_calls_per_connection(value.parse()?))),
            ("cipher_suites", |builder, value| {
                Ok(builder.with_cipher_suites(value.some_of(super::connection::CIPHER_SUITES)?))
            }),
            ("max_connection_age", |builder, value| Ok(builder.with_max_connection_age(value.optional_duration()?))),
            ("certificate_reload_interval", |builder, value| {
                Ok(builder.with_certificate_reload_interval(value.optional_duration()?))
            }),
            super::connection::with_feature!("compression", "mutual_compression", |builder, value| {
                Ok(builder.with_mutual_compression(value.parse()?))
            }),
        ];
    };
}
pub(super) use section;

/// Defines a key that needs a feature. Without the feature, every value but `false` is an error.
macro_rules! with_feature {
    ($feature:literal, $key:literal, |$builder:ident, $value:ident| $apply:expr) => {
        ($key, |$builder, $value| {
            #[cfg(feature = $feature)]
            return $apply;
            #[cfg(not(feature = $feature))]
            return match $value.parse() {
                Ok(false) => Ok($builder),
                _ => Err(concat!("enable the feature `", $feature, "` of the crate `rpcnet`").to_owned()),
            };
        })
    };
}
pub(super) use with_feature;

pub(super) const CONGESTION_CONTROLLERS: &[(&str, CongestionController)] =
    &[("cubic", CongestionController::Cubic), ("bbr", CongestionController::Bbr)];

pub(super) const CIPHER_SUITES: &[(&str, CipherSuite)] = &[
    ("AES-128-GCM", CipherSuite::Aes128Gcm),
    ("AES-256-GCM", CipherSuite::Aes256Gcm),
    ("ChaCha20-Poly1305", CipherSuite::ChaCha20Poly1305),
];

/// Accepts the key `transit_limit`, which stored settings may have.
pub(super) fn ignore_transit_limit(section: &str, value: &Value) -> Result<(), String> {
    let _: bool = value.parse()?;
    tracing::warn!(
        section,
        "the setting `transit_limit` has no effect: remove it, and limit the calls on a slow link with `ConcurrencyLimit`"
    );
    Ok(())
}

/// Returns the values of `cert` and `key`.
pub(super) fn cert_and_key(settings: &Settings) -> Result<Option<(Pem, Pem)>, ConfigError> {
    match (settings.get("cert", Value::pem)?, settings.get("key", Value::pem)?) {
        (Some(certificate), Some(key)) => Ok(Some((certificate, key))),
        (None, None) => Ok(None),
        (certificate, _) => {
            let (given, missing) = if certificate.is_some() { ("cert", "key") } else { ("key", "cert") };
            Err(settings.error(given, &format!("`{missing}` is missing: set both `cert` and `key`, or neither")))
        }
    }
}
