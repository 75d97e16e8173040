//! Lets a propagator read and write the metadata of a call.

use std::collections::HashMap;

use opentelemetry::{
    Context,
    propagation::{Extractor, TextMapPropagator},
};
use rpcnet::Metadata;

pub(crate) struct Reader<'a>(pub(crate) &'a Metadata);

impl Extractor for Reader<'_> {
    fn get(&self, name: &str) -> Option<&str> {
        self.0.text(name)
    }

    fn keys(&self) -> Vec<&str> {
        self.0.iter().map(|(name, _)| name).collect()
    }
}

/// Replaces the propagator's entries with the ones for `context`. Leaves out entries that do not fit, because the call
/// is more important than its trace.
pub(crate) fn replace(propagator: &dyn TextMapPropagator, context: &Context, metadata: &mut Metadata) {
    for name in propagator.fields() {
        metadata.remove(name);
    }
    let mut entries = HashMap::new();
    propagator.inject_context(context, &mut entries);
    let mut entries: Vec<(String, String)> = entries.into_iter().filter(|(_, value)| !value.is_empty()).collect();
    // The ids are short, so large entries cannot displace them.
    entries.sort_by_key(|(_, value)| value.len());
    for (name, value) in entries {
        let used: usize = metadata.iter().map(|(name, value)| name.len() + value.len()).sum();
        let room = Metadata::MAX_BYTES.saturating_sub(used + name.len() + RESERVED_BYTES).max(IDS_BYTES_MAX);
        let mut value = value.into_bytes();
        if name == "baggage" && value.len() > room {
            value = Metadata::members_within(&value, room);
        }
        if (1..=room).contains(&value.len()) {
            metadata.insert_telemetry(name, value.into());
        }
    }
}

/// The size up to which an entry may use the reserve.
const IDS_BYTES_MAX: usize = 128;

/// The part of the metadata that stays free, because later interceptors fail if they cannot add their entries.
const RESERVED_BYTES: usize = 2048;
