//! Converts between Protobuf's JSON form and its binary form, without building a tree of values.
//!
//! prost-reflect can do the same, but it saturates integers, drops negative zeros and needs hundreds of times as much
//! memory as the text.

mod cursor;
mod numbers;
mod read;
mod well_known;
mod write;

pub(crate) use read::JsonRequests;
pub(crate) use write::from_binary;
