//! Values that both peers know. Each peer compares what it receives with its own copy, because a peer that merely
//! returns a value can misread it without anybody noticing.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Samples {
    signed: Vec<i64>,
    unsigned: Vec<u64>,
    floats: Vec<f64>,
    texts: Vec<String>,
    bytes: Vec<Vec<u8>>,
    tuples: Vec<(u16, bool, char)>,
    records: Vec<Record>,
    no_records: Vec<Record>,
    shapes: Vec<Shape>,
    maps: Vec<BTreeMap<u32, Record>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Record {
    id: u32,
    name: String,
    score: Option<f32>,
    shape: Shape,
    data: Bytes,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Point,
    Circle(u32),
    Line(u32, u32),
    Square { side: u32 },
}

pub(crate) fn samples() -> Samples {
    Samples {
        signed: vec![i64::MIN, -2_147_483_649, -32_769, -129, -33, -1, 0, i64::MAX],
        unsigned: vec![0, 127, 128, 256, 65_536, 4_294_967_296, u64::MAX],
        floats: vec![0.0, -1.5, 0.1, f64::MAX, f64::INFINITY],
        texts: vec![String::new(), "Grüße, 世界 🦀".to_owned(), "a".repeat(300)],
        bytes: vec![Vec::new(), vec![0, 255], pattern(300).to_vec()],
        tuples: vec![(1, true, 'a'), (300, false, 'ß')],
        records: (0..100).map(record).collect(),
        no_records: Vec::new(),
        shapes: (0..100).map(shape).collect(),
        maps: (0..20).map(|length| (0..length).map(|id| (id, record(id))).collect()).collect(),
    }
}

fn record(id: u32) -> Record {
    let score = id.is_multiple_of(2).then_some(id as f32 / 4.0);
    Record { id, name: format!("record {id}"), score, shape: shape(id), data: pattern(id % 5) }
}

fn shape(id: u32) -> Shape {
    match id % 4 {
        0 => Shape::Point,
        1 => Shape::Circle(id),
        2 => Shape::Line(id, id + 1),
        _ => Shape::Square { side: id },
    }
}

/// Returns `size` bytes that count from 0 to 250 repeatedly. The period is prime, so that misplaced fragments show.
pub(crate) fn pattern(size: u32) -> Bytes {
    let period: Vec<u8> = (0..251).collect();
    let size = size as usize;
    Bytes::from(period.repeat(size.div_ceil(period.len()))).slice(..size)
}
