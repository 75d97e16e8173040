//! Reads the numbers of serde_json's feature `arbitrary_precision`, which any crate of a program can enable.
//!
//! With it, a `serde_json::Number` serializes as a struct whose only field is the number's text.

/// The name of that struct, and of its field.
pub(super) const NUMBER_NAME: &str = "$serde_json::private::Number";

/// Whether this program has the feature.
pub(super) const KEEPS_TEXT: bool = size_of::<serde_json::Number>() == size_of::<String>();

/// A number that MessagePack and serde's buffers can hold.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Number {
    Unsigned(u64),
    Negative(i64),
    Float(f64),
}

impl Number {
    /// Returns the number that serde_json writes as exactly this text.
    pub(super) fn written_as(text: &str) -> Option<Self> {
        Self::exact(text).filter(|number| match *number {
            Self::Float(float) => serde_json::Number::from_f64(float).is_some_and(|same| same.to_string() == text),
            Self::Unsigned(_) | Self::Negative(_) => true,
        })
    }

    /// Returns the number with the value of `text`, or `None` if 64 bits would lose some of its digits.
    pub(super) fn exact(text: &str) -> Option<Self> {
        if !text.contains(['.', 'e', 'E']) && text != "-0" {
            return text.parse().map(Self::Unsigned).or_else(|_| text.parse().map(Self::Negative)).ok();
        }
        let float: f64 = text.parse().ok().filter(|float: &f64| float.is_finite())?;
        let digits = significant_digits(text);
        // Two texts of the shortest length can be equally close to a float, and libraries choose different ones.
        let shortest = significant_digits(&format!("{float:e}"));
        let is_exact = digits == shortest || (digits.len() == shortest.len() && is_halfway(float, &digits));
        is_exact.then_some(Self::Float(float))
    }
}

/// Returns the digits of a number without its exponent, and without leading and trailing zeros.
fn significant_digits(text: &str) -> String {
    let mantissa = text.chars().take_while(|c| !matches!(c, 'e' | 'E'));
    mantissa.filter(char::is_ascii_digit).collect::<String>().trim_matches('0').to_owned()
}

/// Returns whether `digits` are those of `float` when a tie is rounded to the even digit.
fn is_halfway(float: f64, digits: &str) -> bool {
    let decimals = digits.len().saturating_sub(1);
    significant_digits(&format!("{float:.decimals$e}")) == digits
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_spelling_of_a_number_does_not_matter() {
        assert_eq!(Number::exact("18446744073709551615"), Some(Number::Unsigned(u64::MAX)));
        assert_eq!(Number::exact("-7"), Some(Number::Negative(-7)));
        for (text, float) in [("19.90", 19.9), ("1E+3", 1e3), ("0.00", 0.0), ("-0", -0.0), ("-0.025e2", -2.5)] {
            assert_eq!(Number::exact(text), Some(Number::Float(float)), "{text}");
        }
    }

    #[test]
    fn only_the_usual_spelling_is_written_back() {
        assert_eq!(Number::written_as("19.9"), Some(Number::Float(19.9)));
        assert_eq!(Number::written_as("-7"), Some(Number::Negative(-7)));
        for text in ["19.90", "100.00", "1e3", "-0"] {
            assert_eq!(Number::written_as(text), None, "{text}");
        }
    }

    #[test]
    fn numbers_that_would_lose_digits_are_not_exact() {
        for text in ["18446744073709551616", "0.1234567890123456789", "1e999", "1e-999", "4e-324", "NaN", "", "e"] {
            assert_eq!(Number::exact(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn the_floats_that_serde_json_writes_are_exact(any in prop::num::f64::NORMAL, quarters in 1_u64 << 50..1 << 53) {
            for float in [any, quarters as f64 / 4.0] {
                prop_assert_eq!(Number::exact(&serde_json::json!(float).to_string()), Some(Number::Float(float)));
            }
        }
    }
}
