//! Chooses the form of each `Some(None)` within a value that serde buffers, such as a tagged enum.
//!
//! The decoder does not know the types in such a value. An `Option<Option<T>>` needs both levels. The usual
//! `deserialize_with` function of a "double option" needs only the inner `None`, and refuses the other form. serde can
//! swallow that refusal: a flattened `Option` then becomes `None`, and an untagged enum takes a later variant.
//!
//! So the refusals are counted. A `Some(None)` keeps both levels unless that causes more refusals than `None`, and the
//! result has no use for them. Otherwise, the refusal has come from a variant that fails anyway.

use std::{
    cell::RefCell,
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
};

use serde::{
    de::{Deserializer, Error as _, Visitor},
    forward_to_deserialize_any,
};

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
    let refusals_of_all = read(Kept::All).ok().map(|(_, errors)| errors.refusals);
    if refusals_of_all == Some(0) {
        return Ok(());
    }
    let (places, refusals_max) = match (read(Kept::Only(BTreeSet::new())), refusals_of_all) {
        (Ok((places, Errors { refusals, .. })), of_all) if of_all.is_none_or(|of_all| of_all > refusals) => {
            (places, refusals)
        }
        (Err(error), None) => return Err(error),
        _ => return read(Kept::All).map(drop),
    };
    // A long list has many places, but few fields.
    let is_few = places.len() <= TRIALS_MIN;
    let groups: BTreeSet<_> = places
        .into_iter()
        .map(|(position, name)| if is_few { Group::At(position) } else { Group::Named(name) })
        .collect();
    if groups.len() == 1 && refusals_of_all.is_none() {
        return Ok(());
    }
    if groups.len() > TRIALS_MIN.max(TRIAL_BYTES / message_bytes.max(1)) {
        return Err(DecodeError::custom(TOO_MANY));
    }
    let is_accepted = |group: &Group| {
        read(Kept::Only([*group].into())).is_ok_and(|(_, kept)| {
            let is_ignored = |(_, excessive): (_, Errors)| excessive.all <= kept.all;
            kept.refusals <= refusals_max || !read(Kept::Excessive(*group)).is_ok_and(is_ignored)
        })
    };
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

impl<'de> Decoder<'de> {
    /// Records the next value, which is the key of an entry.
    #[cold]
    pub(super) fn note_name(&self) {
        let mut name = DefaultHasher::new();
        if let Ok(Start::Text(text)) = self.clone().start() {
            text.hash(&mut name);
        }
        with_reading(|reading| reading.name = name.finish());
    }

    /// Decodes a buffered `Some(None)` in the form that it has in this reading. The cursor is at its nil.
    pub(super) fn chosen_form<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.form() {
            Form::Both => self.wrapped(|decoder| visitor.visit_some(decoder)),
            Form::Inner => self.value(visitor, true),
            Form::Excessive => self.cursor.byte().and_then(|_| visitor.visit_some(Levels(EXCESSIVE_LEVELS))),
        }
    }

    fn form(&self) -> Form {
        let position = self.cursor.bytes_left();
        let form = with_reading(|reading| {
            reading.places.push((position, reading.name));
            let own = [Group::At(position), Group::Named(reading.name)];
            match &reading.kept {
                Kept::All => Form::Both,
                Kept::Only(groups) if own.iter().any(|group| groups.contains(group)) => Form::Both,
                Kept::Excessive(group) if own.contains(group) => Form::Excessive,
                Kept::Only(_) | Kept::Excessive(_) => Form::Inner,
            }
        });
        form.unwrap_or(Form::Both)
    }
}

enum Form {
    /// `Some(None)`.
    Both,
    /// `None`.
    Inner,
    /// More levels than any type has, which only a type that ignores the value accepts.
    Excessive,
}

/// Presents `None` within this number of `Some`.
struct Levels(u8);

impl<'de> Deserializer<'de> for Levels {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, DecodeError> {
        match self.0.checked_sub(1) {
            Some(levels) => visitor.visit_some(Self(levels)),
            None => visitor.visit_unit(),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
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
    /// None, and these get [`Form::Excessive`].
    Excessive(Group),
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

const EXCESSIVE_LEVELS: u8 = 3;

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
    fn harmless_error_after_a_double_option_does_not_hide_its_refusal() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Id {
            Number(u64),
            Name(String),
        }
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Save {
            Patch {
                #[serde(default, deserialize_with = "double_option")]
                email: Option<Option<String>>,
                owner: Id,
            },
            Touch {},
        }
        check(&Save::Patch { email: Some(None), owner: Id::Name("Ada".into()) });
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
