//! Parses durations such as `"250ms"`.

use std::fmt;

/// The supported units, in microseconds.
const UNITS: [(&str, u64); 5] = [("us", 1), ("ms", 1_000), ("s", 1_000_000), ("m", 60_000_000), ("h", 3_600_000_000)];

/// A duration greater than zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Duration {
    pub(crate) micros: u64,
}

/// The reason why a string is not a valid duration.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DurationError {
    NotANumber,
    NoUnit,
    UnknownUnit(String),
    Zero,
    TooLong,
}

impl Duration {
    /// Parses an integer and its unit, without spaces.
    pub(crate) fn parse(text: &str) -> Result<Self, DurationError> {
        let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (number, unit) = text.split_at(digits);
        if number.is_empty() {
            return Err(DurationError::NotANumber);
        }
        if unit.is_empty() {
            return Err(DurationError::NoUnit);
        }
        let Some((_, micros_per_unit)) = UNITS.iter().find(|(name, _)| *name == unit) else {
            return Err(DurationError::UnknownUnit(unit.to_owned()));
        };
        // The string consists of digits, so parsing only fails if the number is too large.
        let number: u64 = number.parse().map_err(|_| DurationError::TooLong)?;
        match number.checked_mul(*micros_per_unit) {
            Some(0) => Err(DurationError::Zero),
            Some(micros) => Ok(Self { micros }),
            None => Err(DurationError::TooLong),
        }
    }
}

impl fmt::Display for DurationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotANumber => f.write_str("the duration does not start with an integer"),
            Self::NoUnit => f.write_str("the duration has no unit"),
            Self::UnknownUnit(unit) => write!(f, "`{unit}` is not a unit of time"),
            Self::Zero => f.write_str("the duration is zero"),
            Self::TooLong => f.write_str("the duration is too long"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &Result<u64, DurationError>) {
        assert_eq!(&Duration::parse(text).map(|duration| duration.micros), expected, "{text}");
    }

    #[test]
    fn parses_an_integer_with_a_unit() {
        check("7us", &Ok(7));
        check("250ms", &Ok(250_000));
        check("2s", &Ok(2_000_000));
        check("3m", &Ok(180_000_000));
        check("1h", &Ok(3_600_000_000));
    }

    #[test]
    fn refuses_invalid_durations() {
        check("", &Err(DurationError::NotANumber));
        check("s", &Err(DurationError::NotANumber));
        check("-2s", &Err(DurationError::NotANumber));
        check("5", &Err(DurationError::NoUnit));
        check("5x", &Err(DurationError::UnknownUnit("x".into())));
        check("2.5s", &Err(DurationError::UnknownUnit(".5s".into())));
        check("2 s", &Err(DurationError::UnknownUnit(" s".into())));
        check("0ms", &Err(DurationError::Zero));
        check("99999999999999999999s", &Err(DurationError::TooLong));
        check("18446744073709551615h", &Err(DurationError::TooLong));
    }
}
