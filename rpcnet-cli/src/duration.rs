//! Parses durations such as `500ms`.

use std::time::Duration;

use rpcnet::__config::Value;

/// Parses a duration as it is written in settings.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    match Value::from_variable(text).duration()? {
        Duration::ZERO => Err("the duration is zero".into()),
        duration if duration.as_secs() > u32::MAX.into() => Err("the duration is too long".into()),
        duration => Ok(duration),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_durations_of_settings() {
        for (text, millis) in [("500ms", 500), ("5s", 5_000), ("2m", 120_000), ("1m 30s", 90_000), ("1h", 3_600_000)] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)));
        }
    }

    #[test]
    fn refuses_invalid_durations() {
        for text in ["", "5", "s", "-5s", "0s", "9999999999999s", "99999999999999999999s", "18446744073709551615m"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
