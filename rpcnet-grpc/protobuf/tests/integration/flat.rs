//! Structs of numbers and texts, which have faster conversions.

use proptest::{collection::vec, option, prelude::*};
use prost::Message;
use serde::{Deserialize, Serialize};

use crate::common::{Echo, TestResult, file, record, runner, shop};

const DECLARATIONS: &str = "
    message M {
        uint32 small = 1; int32 signed = 2; uint64 large = 3; sint64 zigzag = 4; fixed32 fixed = 5; bool flag = 6;
        float single = 7; double double = 8; string a_name_of_more_than_a_word = 9; optional string note = 16;
        optional uint32 count = 2047; optional bool last = 2048;
    }";

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
struct Flat {
    #[prost(uint32, tag = "1")]
    small: u32,
    #[prost(int32, tag = "2")]
    signed: i32,
    #[prost(uint64, tag = "3")]
    large: u64,
    #[prost(sint64, tag = "4")]
    zigzag: i64,
    #[prost(fixed32, tag = "5")]
    fixed: u32,
    #[prost(bool, tag = "6")]
    flag: bool,
    #[prost(float, tag = "7")]
    single: f32,
    #[prost(double, tag = "8")]
    double: f64,
    #[prost(string, tag = "9")]
    a_name_of_more_than_a_word: String,
    #[prost(string, optional, tag = "16")]
    note: Option<String>,
    #[prost(uint32, optional, tag = "2047")]
    count: Option<u32>,
    #[prost(bool, optional, tag = "2048")]
    last: Option<bool>,
}

/// Numbers of every length, with many zeros.
fn number() -> impl Strategy<Value = u64> {
    (any::<u64>(), 0..80_u32).prop_map(|(number, shift)| number.checked_shr(shift).unwrap_or(0))
}

fn flat() -> impl Strategy<Value = Flat> {
    let text = || prop_oneof!["[a-z]{0,2}", "[a-zü]{0,300}"];
    let rest = (text(), option::of(text()), option::of(number()), option::weighted(0.1, any::<bool>()));
    (vec(number(), 8), rest).prop_map(|(numbers, (name, note, count, last))| Flat {
        small: numbers[0] as u32,
        signed: numbers[1] as i32,
        large: numbers[2],
        zigzag: numbers[3] as i64,
        fixed: numbers[4] as u32,
        flag: numbers[5] % 2 == 1,
        single: numbers[6] as f32,
        double: numbers[7] as f64,
        a_name_of_more_than_a_word: name,
        note,
        count: count.map(|count| count as u32),
        last,
    })
}

fn echo() -> TestResult<Echo> {
    Echo::new(&file(DECLARATIONS)?, &shop!(Flat))
}

#[test]
fn both_directions_agree_with_prost() -> TestResult {
    let echo = echo()?;
    Ok(runner().run(&flat(), |value| {
        prop_assert_eq!(echo.write(&value)?, value.encode_to_vec());
        prop_assert_eq!(echo.read::<Flat>(&value.encode_to_vec())?, value);
        Ok(())
    })?)
}

#[test]
fn one_pass_reads_a_changed_message_as_two_passes_do() -> TestResult {
    const UNKNOWN_FIELD: u32 = 100;
    let echo = echo()?;
    let read = |message: &[u8]| echo.read::<Flat>(message).map(|flat| flat.encode_to_vec()).map_err(|e| e.to_string());
    Ok(runner().run(&(flat(), any::<prop::sample::Index>(), any::<u8>()), |(value, index, byte)| {
        let mut message = value.encode_to_vec();
        message.insert(index.index(message.len() + 1).min(index.index(64)), byte);
        let in_two_passes = [record(UNKNOWN_FIELD, b""), message.clone()].concat();
        prop_assert_eq!(read(&message), read(&in_two_passes));
        Ok(())
    })?)
}
