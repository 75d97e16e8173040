//! Measures the encoding and decoding of typed messages, without a network.

use std::hint::black_box;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bincode::Options as _;
use comfy_table::presets::ASCII_MARKDOWN;
use rpcnet::__internal::encoding::{decode_message, encode_value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::parent::median;
use crate::records::{Document, Embedding, Orders};

/// Measures all codecs with each message, and prints a table.
pub(crate) fn run() -> Result<()> {
    let mut table = comfy_table::Table::new();
    let headings = ["", "codec", "bytes", "encode us", "decode us", "time over rpcnet"];
    table.load_style(ASCII_MARKDOWN).set_header(headings);
    for count in [1, 10, 100] {
        table.add_rows(compare(&format!("{count} orders"), &Orders::of(count))?);
    }
    table.add_rows(compare("document", &Document::of(10))?);
    table.add_rows(compare("1536 floats", &Embedding::of(1_536))?);
    println!("Medians of {ROUNDS} rounds. Decoding includes dropping the value.\n\n{table}");
    Ok(())
}

struct Codec<T> {
    name: &'static str,
    encode: fn(&T, &mut Vec<u8>) -> Result<()>,
    decode: fn(&[u8]) -> Result<T>,
}

/// Returns the codecs. The first one is the reference.
fn codecs<T: Serialize + DeserializeOwned + prost::Message + Default>() -> [Codec<T>; 6] {
    [
        Codec {
            name: "rpcnet",
            encode: |value, out| Ok(encode_value(value, true, out)?),
            decode: |message| Ok(decode_message(message)?),
        },
        Codec {
            name: "rpcnet without rows",
            encode: |value, out| Ok(encode_value(value, false, out)?),
            decode: |message| Ok(decode_message(message)?),
        },
        Codec {
            name: "rmp-serde with names",
            encode: |value, out| Ok(rmp_serde::encode::write_named(out, value)?),
            decode: |message| Ok(rmp_serde::from_slice(message)?),
        },
        // With the same options as in tarpc.
        Codec {
            name: "bincode",
            encode: |value, out| Ok(bincode::options().serialize_into(out, value)?),
            decode: |message| Ok(bincode::options().deserialize(message)?),
        },
        Codec {
            name: "postcard",
            encode: |value, out| Ok(postcard::to_extend(value, out)?),
            decode: |message| Ok(postcard::from_bytes(message)?),
        },
        Codec { name: "prost", encode: |value, out| Ok(value.encode(out)?), decode: |message| Ok(T::decode(message)?) },
    ]
}

/// Returns a row of the table for each codec. The codecs take turns in each round.
fn compare<T>(name: &str, value: &T) -> Result<Vec<[String; 6]>>
where
    T: Serialize + DeserializeOwned + prost::Message + Default + PartialEq,
{
    let mut measured = codecs::<T>().map(|codec| (codec, Vec::new(), Vec::new()));
    for _ in 0..ROUNDS {
        for (codec, message, rounds) in &mut measured {
            let encoding = micros(|| {
                message.clear();
                (codec.encode)(black_box(value), message)
            })?;
            let decoding = micros(|| (codec.decode)(black_box(message)).map(|value| drop(black_box(value))))?;
            ensure!((codec.decode)(message)? == *value, "{} has changed the value", codec.name);
            rounds.push([encoding, decoding]);
        }
    }
    let row = |(codec, message, rounds): &(Codec<T>, Vec<u8>, Vec<[f64; 2]>)| {
        let time = |step: usize| median(&rounds.iter().map(|round| round[step]).collect::<Vec<_>>());
        let ratio = |(own, reference): (&[f64; 2], &[f64; 2])| (own[0] + own[1]) / (reference[0] + reference[1]);
        let ratio = median(&rounds.iter().zip(&measured[0].2).map(ratio).collect::<Vec<_>>());
        let [encoding, decoding, ratio] = [time(0), time(1), ratio].map(|figure| format!("{figure:.2}"));
        [name.to_owned(), codec.name.to_owned(), message.len().to_string(), encoding, decoding, ratio]
    };
    Ok(measured.iter().map(row).collect())
}

/// Repeats `work` for [`MEASUREMENT`], and returns its mean duration in microseconds.
fn micros(mut work: impl FnMut() -> Result<()>) -> Result<f64> {
    let (started, mut count) = (Instant::now(), 0);
    while started.elapsed() < MEASUREMENT {
        (0..BATCH).try_for_each(|_| work())?;
        count += BATCH;
    }
    Ok(started.elapsed().as_secs_f64() * 1e6 / f64::from(count))
}

const ROUNDS: usize = 21;
const MEASUREMENT: Duration = Duration::from_millis(10);
/// The number of repetitions between two readings of the clock.
const BATCH: u32 = 64;
