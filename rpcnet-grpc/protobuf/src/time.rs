//! Converts `google.protobuf.Timestamp` and `google.protobuf.Duration`.

use std::ops::RangeInclusive;

use prost::Message;
use prost_reflect::prost_types::{Duration, Timestamp};

use crate::{
    error::{Transcoded, invalid},
    msgpack::{self, Container, Reader, Token},
    rfc3339::Rfc3339,
};

/// The Rust side of a message with seconds and nanoseconds.
#[derive(Clone, Copy)]
pub(crate) enum Time {
    Duration,
    SinceEpoch,
    Rfc3339,
    /// A duration in the text of Protobuf's JSON form, such as `1.500s`.
    SecondsText,
}

pub(crate) const START_OF_YEAR_1: i64 = -62_135_596_800;
const END_OF_YEAR_9999: i64 = 253_402_300_799;
pub(crate) const YEARS_1_TO_9999: RangeInclusive<i64> = START_OF_YEAR_1..=END_OF_YEAR_9999;
pub(crate) const TEN_THOUSAND_YEARS: i64 = 315_576_000_000;
const NANOS: RangeInclusive<i32> = 0..=999_999_999;

impl Time {
    /// Returns the keys of the seconds and the nanoseconds, if the Rust type is a struct.
    pub(crate) fn keys(self) -> Option<[&'static str; 2]> {
        match self {
            Self::Duration => Some(["secs", "nanos"]),
            Self::SinceEpoch => Some(["secs_since_epoch", "nanos_since_epoch"]),
            Self::Rfc3339 | Self::SecondsText => None,
        }
    }

    /// Fails unless there is a value that both sides can represent.
    fn check(self, time: Option<Timestamp>) -> Transcoded<Timestamp> {
        let (seconds, expected) = match self {
            Self::Duration | Self::SecondsText => {
                (0..=TEN_THOUSAND_YEARS, "expected a duration from 0 to 10,000 years")
            }
            Self::SinceEpoch => (0..=END_OF_YEAR_9999, "expected a time in the years 1970 to 9999"),
            Self::Rfc3339 => (YEARS_1_TO_9999, "expected a time in the years 1 to 9999"),
        };
        time.filter(|time| seconds.contains(&time.seconds) && NANOS.contains(&time.nanos))
            .ok_or_else(|| invalid(expected))
    }

    /// Writes the MessagePack of a message. Both messages have the same fields.
    pub(crate) fn decode(self, message: &[u8], out: &mut Vec<u8>) -> Transcoded {
        let time = self.check(Timestamp::decode(message).ok())?;
        let Some(keys) = self.keys() else {
            match self {
                Self::SecondsText => {
                    msgpack::write_str(out, Duration { seconds: time.seconds, nanos: time.nanos }.to_string());
                }
                _ => msgpack::write_str(out, Rfc3339::of(time)),
            }
            return Ok(());
        };
        Container::Map.write(out, keys.len());
        for (key, number) in keys.into_iter().zip([time.seconds, time.nanos.into()]) {
            msgpack::write_str(out, key);
            msgpack::write_integer(out, number.into());
        }
        Ok(())
    }

    /// Writes the message for the value that starts with `token`.
    pub(crate) fn encode(self, token: Token<'_>, reader: &mut Reader<'_>, out: &mut Vec<u8>) -> Transcoded {
        let time = self.check(self.read(token, reader))?;
        time.encode(out).map_err(|error| invalid(error.to_string()))
    }

    fn read(self, token: Token<'_>, reader: &mut Reader<'_>) -> Option<Timestamp> {
        if let Self::SecondsText = self {
            let Duration { seconds, nanos } = token.text()?.parse().ok()?;
            return Some(Timestamp { seconds, nanos });
        }
        let Some(keys) = self.keys() else {
            // A year with a sign is out of range, and can have any size.
            let has_plain_year = |text: &&str| text.starts_with(|first: char| first.is_ascii_digit());
            return token.text().filter(has_plain_year)?.parse().ok();
        };
        if token != Token::Map(keys.len()) {
            return None;
        }
        let entries = [reader.entry().ok()?, reader.entry().ok()?];
        let [seconds, nanos] = keys.map(|key| {
            let entry = entries.iter().find(|entry| entry.name == Some(key))?;
            Reader(entry.value).token().ok()?.integer()
        });
        Some(Timestamp { seconds: seconds?.try_into().ok()?, nanos: nanos?.try_into().ok()? })
    }
}
