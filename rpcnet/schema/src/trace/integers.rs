//! Reads the values of an enum that is encoded as an integer from its error message.
//!
//! `serde_repr` declares them nowhere else. It refuses a number with "invalid value: 7, expected one of: 1, 2, 3", or
//! with "expected 1 or 2" and "expected 1" for fewer values.

use super::probe::Stop;

/// Returns the values that are expected in place of `refused`, if the error lists them.
pub(super) fn expected_instead_of(refused: i64, error: &Stop) -> Option<Vec<i64>> {
    let Stop::Failed(message) = error else { return None };
    let list = message.strip_prefix(&format!("invalid value: {refused}, expected "))?;
    let list = list.strip_prefix("one of: ").unwrap_or(list).replace(" or ", ", ");
    list.split(", ").map(|value| value.parse().ok()).collect()
}

/// Numbers that fit into all integer types. An enum is unlikely to have both.
pub(super) const UNLIKELY: [i64; 2] = [127, 113];
