//! The types of common crates, with random values.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    net::IpAddr,
    time::{Duration, SystemTime},
};

use arbitrary::{Arbitrary, Result, Unstructured};
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use rust_decimal::Decimal;
use schemars::{JsonSchema, JsonSchema_repr};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use serde_repr::{Deserialize_repr, Serialize_repr};
use serde_with::{DisplayFromStr, DurationMilliSeconds, NoneAsEmptyString, OneOrMany, base64::Base64};
use url::Url;
use uuid::Uuid;

use crate::patterns::payloads;

payloads! {
    pub(crate) struct Chrono {
        #[arbitrary(with = utc)]
        utc: DateTime<Utc>,
        #[arbitrary(with = with_offset)]
        offset: DateTime<FixedOffset>,
        #[arbitrary(with = |bytes| utc(bytes).map(|time| time.naive_utc()))]
        naive: NaiveDateTime,
        #[arbitrary(with = |bytes| utc(bytes).map(|time| time.date_naive()))]
        date: NaiveDate,
        #[arbitrary(with = |bytes| utc(bytes).map(|time| time.time()))]
        time: NaiveTime,
    }
    pub(crate) struct TimeCrate {
        #[arbitrary(with = offset_date_time)]
        #[serde(with = "time::serde::rfc3339")]
        #[schemars(with = "String")]
        standard: time::OffsetDateTime,
        #[arbitrary(with = offset_date_time)]
        #[schemars(with = "String")]
        spaced: time::OffsetDateTime,
        #[arbitrary(with = |bytes| offset_date_time(bytes).map(|time| time.date()))]
        #[schemars(with = "String")]
        date: time::Date,
        #[arbitrary(with = |bytes| offset_date_time(bytes).map(|time| time.time()))]
        #[schemars(with = "String")]
        time: time::Time,
    }
    pub(crate) struct Jiff {
        #[arbitrary(with = timestamp)]
        timestamp: jiff::Timestamp,
        #[arbitrary(with = civil)]
        civil: jiff::civil::DateTime,
        #[arbitrary(with = |bytes| civil(bytes).map(|time| time.date()))]
        date: jiff::civil::Date,
        #[arbitrary(with = |bytes| civil(bytes).map(|time| time.time()))]
        time: jiff::civil::Time,
        #[arbitrary(with = |bytes: &mut Unstructured<'_>| bytes.arbitrary().map(jiff::SignedDuration::from_nanos))]
        duration: jiff::SignedDuration,
    }
    pub(crate) struct Record {
        #[arbitrary(with = uuid)]
        uuid: Uuid,
        #[arbitrary(with = url)]
        url: Url,
        #[arbitrary(with = decimal)]
        decimal: Decimal,
        address: IpAddr,
        priority: Priority,
    }
    pub(crate) struct Job {
        #[arbitrary(with = since_epoch)]
        timeout: Duration,
        #[arbitrary(with = |bytes| since_epoch(bytes).map(|time| SystemTime::UNIX_EPOCH + time))]
        started: SystemTime,
    }
    pub(crate) struct Sets {
        texts: BTreeSet<String>,
        bytes: BTreeSet<u8>,
        #[arbitrary(with = |bytes| uuid(bytes).map(|id| [id].into()))]
        ids: HashSet<Uuid>,
        #[arbitrary(with = |bytes| utc(bytes).map(|time| [(time, 1)].into()))]
        by_time: BTreeMap<DateTime<Utc>, u8>,
    }
    #[serde(tag = "type")]
    pub(crate) enum Hidden {
        Paid {
            #[arbitrary(with = decimal)]
            amount: Decimal,
            #[arbitrary(with = utc)]
            at: DateTime<Utc>,
            #[arbitrary(with = civil)]
            local: jiff::civil::DateTime,
            tags: BTreeSet<u16>,
        },
        Custom(#[arbitrary(with = |bytes| any(bytes).map(|value| json!({"score": value})))] Value),
    }
    pub(crate) struct Update {
        name: Option<String>,
        #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
        email: Option<Option<String>>,
        #[serde(default, with = "serde_with::rust::double_option", skip_serializing_if = "Option::is_none")]
        #[schemars(with = "Option<u8>")]
        age: Option<Option<u8>>,
    }
    pub(crate) struct Adapted {
        #[serde(with = "serde_with::As::<DisplayFromStr>")]
        #[schemars(with = "String")]
        large: u64,
        #[serde(with = "serde_with::As::<Base64>")]
        #[schemars(with = "String")]
        data: Vec<u8>,
        #[arbitrary(with = |bytes: &mut Unstructured<'_>| bytes.arbitrary().map(Duration::from_millis))]
        #[serde(with = "serde_with::As::<DurationMilliSeconds>")]
        #[schemars(with = "u64")]
        millis: Duration,
        #[serde(with = "serde_with::As::<OneOrMany<serde_with::Same>>")]
        #[schemars(with = "serde_json::Value")]
        one_or_many: Vec<u16>,
        #[arbitrary(with = |bytes: &mut Unstructured<'_>| bytes.arbitrary().map(|c: Option<char>| c.map(String::from)))]
        #[serde(with = "serde_with::As::<NoneAsEmptyString>")]
        #[schemars(with = "String")]
        note: Option<String>,
    }
    pub(crate) struct AnyValue(#[arbitrary(with = any)] Value);
    pub(crate) enum Operator { #[serde(rename = "<")] Less, #[serde(rename = ">")] Greater }
}

#[derive(Debug, Serialize_repr, Deserialize_repr, JsonSchema_repr, Arbitrary)]
#[repr(i8)]
pub(crate) enum Priority {
    Low = -10,
    High = 10,
}

fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// Returns up to 136 years, with a precision of seconds, milliseconds, microseconds or nanoseconds.
fn since_epoch(bytes: &mut Unstructured<'_>) -> Result<Duration> {
    let step = *bytes.choose(&[1_000_000_000, 1_000_000, 1_000, 1])?;
    let nanos: u32 = bytes.int_in_range(0..=999_999_999)?;
    Ok(Duration::new(bytes.arbitrary::<u32>()?.into(), nanos / step * step))
}

fn utc(bytes: &mut Unstructured<'_>) -> Result<DateTime<Utc>> {
    Ok(DateTime::UNIX_EPOCH + since_epoch(bytes)?)
}

fn with_offset(bytes: &mut Unstructured<'_>) -> Result<DateTime<FixedOffset>> {
    let offset = FixedOffset::east_opt(bytes.int_in_range(-48..=48)? * 15 * 60);
    Ok(utc(bytes)?.with_timezone(&offset.ok_or(arbitrary::Error::IncorrectFormat)?))
}

fn offset_date_time(bytes: &mut Unstructured<'_>) -> Result<time::OffsetDateTime> {
    Ok(time::OffsetDateTime::UNIX_EPOCH + since_epoch(bytes)?)
}

fn timestamp(bytes: &mut Unstructured<'_>) -> Result<jiff::Timestamp> {
    Ok(jiff::Timestamp::UNIX_EPOCH + since_epoch(bytes)?)
}

fn civil(bytes: &mut Unstructured<'_>) -> Result<jiff::civil::DateTime> {
    Ok(jiff::tz::Offset::UTC.to_datetime(timestamp(bytes)?))
}

fn uuid(bytes: &mut Unstructured<'_>) -> Result<Uuid> {
    bytes.arbitrary().map(Uuid::from_u128)
}

fn url(bytes: &mut Unstructured<'_>) -> Result<Url> {
    let text = format!("https://example.com/{}?{}", bytes.arbitrary::<&str>()?, bytes.arbitrary::<&str>()?);
    text.parse().map_err(|_| arbitrary::Error::IncorrectFormat)
}

fn decimal(bytes: &mut Unstructured<'_>) -> Result<Decimal> {
    let [low, middle, high] = bytes.arbitrary()?;
    Ok(Decimal::from_parts(low, middle, high, bytes.arbitrary()?, bytes.int_in_range(0..=28)?))
}

fn any(bytes: &mut Unstructured<'_>) -> Result<Value> {
    Ok(match bytes.int_in_range(0..=7)? {
        0 => Value::Null,
        1 => bytes.arbitrary::<bool>()?.into(),
        2 => bytes.arbitrary::<i64>()?.into(),
        3 => bytes.arbitrary::<f64>()?.into(),
        4 => f64::from(bytes.arbitrary::<u8>()?).into(),
        5 => bytes.arbitrary::<&str>()?.into(),
        6 => json!([any(bytes)?, bytes.arbitrary::<u64>()?]),
        _ => json!({"inner": any(bytes)?}),
    })
}
