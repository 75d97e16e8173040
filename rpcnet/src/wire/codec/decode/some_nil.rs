//! Chooses the form of each `Some(None)` within a value that serde buffers, such as a tagged enum.
//!
//! The decoder does not know the types in such a value. An `Option<Option<T>>` needs both levels. The usual
//! `deserialize_with` function of a "double option" needs only the inner `None`, and refuses the other form. serde can
//! swallow that refusal: a flattened `Option` then becomes `None`, and an untagged enum takes a later variant.
//!
//! So after a refusal, the swallowed errors are counted. A `Some(None)` keeps both levels unless that causes more errors
//! than `None`. A refusal alone proves nothing, because it may come from a variant that fails in either form.

use std::{
    cell::RefCell,
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
};

use serde::de::Error as _;

use super::{DecodeError, Decoder, Start};

/// Reads a message of `message_bytes` until its types accept their forms. The last reading has the result.
pub(super) fn read_until_accepted(
    message_bytes: usize,
    read: &mut dyn FnMut() -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    let mut read = |kept| {
        let outer = READING.replace(Some(Reading { kept, name: 0, places: Vec::new(), errors: Errors::default() }));
        let result = read();
        let (places, errors) = READING.replace(outer).map_or_else(Default::default, |it| (it.places, it.errors));
        result.map(|()| (places, errors))
    };
    let with_all = read(Kept::All).ok().map(|(_, errors)| errors);
    if with_all.is_some_and(|errors| errors.refusals == 0) {
        return Ok(());
    }
    let (places, errors_max) = match (read(Kept::Only(BTreeSet::new())), with_all) {
        (Ok((places, errors)), _) if with_all.is_none_or(|with_all| with_all.all > errors.all) => (places, errors.all),
        (Err(error), None) => return Err(error),
        _ => return read(Kept::All).map(drop),
    };
    // A long list has many places, but few fields.
    let is_few = places.len() <= TRIALS_MIN;
    let groups: BTreeSet<_> = places
        .into_iter()
        .map(|(position, name)| if is_few { Group::At(position) } else { Group::Named(name) })
        .collect();
    if groups.len() == 1 {
        return Ok(());
    }
    if groups.len() > TRIALS_MIN.max(TRIAL_BYTES / message_bytes.max(1)) {
        return Err(DecodeError::custom(TOO_MANY));
    }
    let is_accepted = |group: &Group| read(Kept::Only([*group].into())).is_ok_and(|(_, it)| it.all <= errors_max);
    let accepted = groups.into_iter().filter(is_accepted).collect();
    read(Kept::Only(accepted)).map(drop)
}

/// Records that a type has reported an error.
pub(super) fn count_error() {
    with_reading(|reading| reading.errors.all += 1);
}

/// Records that the reason for an error is `None` or `Some`.
pub(super) fn count_refusal() {
    with_reading(|reading| reading.errors.refusals += 1);
}

impl Decoder<'_> {
    /// Records the next value, which is the key of an entry.
    #[cold]
    pub(super) fn note_name(&self) {
        let mut name = DefaultHasher::new();
        if let Ok(Start::Text(text)) = self.clone().start() {
            text.hash(&mut name);
        }
        with_reading(|reading| reading.name = name.finish());
    }

    /// Returns whether the `Some(None)` at the cursor keeps both levels in this reading.
    pub(super) fn keeps_some(&self) -> bool {
        let position = self.cursor.bytes_left();
        let keeps = with_reading(|reading| {
            reading.places.push((position, reading.name));
            let Kept::Only(groups) = &reading.kept else { return true };
            groups.contains(&Group::At(position)) || groups.contains(&Group::Named(reading.name))
        });
        keeps.unwrap_or(true)
    }
}

/// The state of one reading. serde creates its errors without the decoder, so this belongs to the thread.
struct Reading {
    kept: Kept,
    /// The hash of the latest key.
    name: u64,
    /// The position and the name of each buffered `Some(None)`.
    places: Vec<(usize, u64)>,
    errors: Errors,
}

#[derive(Clone, Copy, Default)]
struct Errors {
    all: usize,
    refusals: usize,
}

/// The places that keep both levels.
enum Kept {
    All,
    Only(BTreeSet<Group>),
}

/// Places that are tried together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    At(usize),
    Named(u64),
}

thread_local! {
    static READING: RefCell<Option<Reading>> = const { RefCell::new(None) };
}

fn with_reading<T>(change: impl FnOnce(&mut Reading) -> T) -> Option<T> {
    READING.try_with(|reading| reading.borrow_mut().as_mut().map(change)).ok().flatten()
}

/// The groups that any message may have. A small one may have more, until its trials read [`TRIAL_BYTES`] in total.
const TRIALS_MIN: usize = 16;
const TRIAL_BYTES: usize = 16 << 20;

const TOO_MANY: &str =
    "too many different fields are `Some(None)` within `flatten`, `tag` or `untagged`: send fewer values at once";

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use serde::{Deserialize, Deserializer, Serialize};

    use crate::wire::codec::{Encoding, Payload, decode, encode_as};

    fn double_option<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Option<String>>, D::Error> {
        Option::deserialize(from).map(Some)
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Patch {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "double_option")]
        email: Option<Option<String>>,
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Step {
        Patch(Patch),
        Limit { limit: Option<Option<u32>> },
        Forward { email: Option<Option<String>> },
        Flag { flag: Option<()> },
    }

    fn clearing() -> Patch {
        Patch { name: "Ada".into(), email: Some(None) }
    }

    #[track_caller]
    fn check<T: Payload + PartialEq + Debug>(value: &T) {
        for encoding in [Encoding::MessagePack, Encoding::Rows] {
            let mut message = Vec::new();
            encode_as(value, encoding, &mut message).expect("encodable");
            assert_eq!(&decode::<T>(&*message).expect("decodable"), value);
        }
    }

    #[test]
    fn flattened_option_keeps_a_patch_that_clears_a_field() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Update {
            id: u64,
            #[serde(flatten)]
            patch: Option<Patch>,
        }
        check(&Update { id: 7, patch: Some(clearing()) });
    }

    #[test]
    fn untagged_enum_keeps_its_variant() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Command {
            Exact { limit: u32 },
            Patch(Patch),
            Rename { name: String },
            Limit { limit: Option<Option<u32>> },
        }
        check(&Command::Patch(clearing()));
        check(&Command::Limit { limit: Some(None) });
        check(&vec![Command::Limit { limit: Some(None) }, Command::Patch(clearing())]);
    }

    #[test]
    fn one_message_can_have_both_forms() {
        let steps = [Step::Limit { limit: Some(None) }, Step::Patch(clearing()), Step::Flag { flag: Some(()) }];
        check(&steps.iter().cloned().cycle().take(3000).collect::<Vec<_>>());
        check(&vec![Step::Forward { email: Some(None) }, Step::Patch(clearing())]);
    }

    #[test]
    fn refusal_of_a_variant_that_fails_anyway_does_not_count() {
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Save {
            Create { name: String, email: Option<String> },
            Update { id: u64, email: Option<Option<String>>, phone: Option<Option<u64>> },
        }
        let update = Save::Update { id: 7, email: Some(None), phone: Some(None) };
        check(&update);
        check(&vec![update.clone(); 3000]);
        check(&(update, Step::Patch(clearing())));
    }

    #[test]
    fn unknown_field_may_be_some_none() {
        #[derive(Debug, PartialEq, Deserialize)]
        #[serde(tag = "type")]
        enum Older {
            Patch { name: String },
        }
        let mut message = Vec::new();
        encode_as(&Step::Patch(clearing()), Encoding::MessagePack, &mut message).expect("encodable");
        assert_eq!(decode::<Older>(&*message).expect("decodable"), Older::Patch { name: "Ada".into() });
    }
}
