//! Reads the numbers of the JSON form. A number that its type cannot hold is an error.

use std::str::FromStr;

use crate::{
    error::{Transcoded, invalid},
    wire::IntegerType,
};

/// Returns the number in the record of an integer.
pub(super) fn integer(text: &str, ty: IntegerType) -> Transcoded<u64> {
    let (min, max) = ty.range();
    let value = text.parse().ok().or_else(|| whole_number(text)).filter(|value| (min..=max).contains(value));
    value.map(|value| ty.encode(value)).ok_or_else(|| invalid(format!("expected an integer from {min} to {max}")))
}

/// Reads a number with a fraction or an exponent, if it is whole.
fn whole_number(text: &str) -> Option<i128> {
    let (sign, text) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    let exponent: i64 = exponent.parse().ok()?;
    if whole.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let significant = digits.trim_end_matches('0');
    if significant.is_empty() {
        return Some(0);
    }
    let zeros = exponent.checked_add(whole.len() as i64 - significant.len() as i64)?;
    significant.parse::<i128>().ok()?.checked_mul(sign * 10_i128.checked_pow(zeros.try_into().ok()?)?)
}

/// Reads an `f32` or an `f64`. Only a word may stand for infinity.
pub(super) fn float<T: FromStr + Into<f64> + Copy>(text: &str) -> Transcoded<T> {
    let is_in_range = |number: &T| (*number).into().is_finite() || !text.contains(|it: char| it.is_ascii_digit());
    let expected = || invalid(format!("expected a number in the range of `{}`", std::any::type_name::<T>()));
    text.parse().ok().filter(is_in_range).ok_or_else(expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_are_exact_in_every_notation() {
        for (text, value) in [("1e5", 100_000), ("-1.50E+1", -15), ("0.0e-9", 0), ("1200e-2", 12)] {
            assert_eq!(whole_number(text), Some(value), "{text}");
        }
        assert_eq!(whole_number("9007199254740993.0"), Some((1 << 53) + 1));
        for text in ["", "-", ".5e1", "1.5", "1e-1", "1e99", "1e", " 1", "1e9223372036854775807"] {
            assert_eq!(whole_number(text), None, "{text}");
        }
    }
}
