//! Chooses the form of each `Some(None)` within a value that serde buffers, such as a tagged enum.
//!
//! The decoder does not know the types in such a value. An `Option<Option<T>>` needs both levels. The usual
//! `deserialize_with` function of a "double option" needs only the inner `None`, and refuses the other form. serde can
//! swallow that refusal: a flattened `Option` then becomes `None`, and an untagged enum takes a later variant.
//!
//! So after a refusal, the message is read with inner forms, and the result is encoded again. Each `Some(None)` that it
//! has lost gets both levels in a further reading.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

use serde::de::Visitor;

use super::{DecodeError, Decoder, ReceivedLists, Target};
use crate::wire::codec::{
    DEPTH,
    marker::SOME_NIL,
    untyped::{Token, Tokens},
};

/// Returns whether the first reading, in which each `Some(None)` has had both levels, has the right result.
///
/// A double option of a type that accepts nil refuses nothing. It gets a level too many, which cannot be encoded.
pub(super) fn are_both_levels_accepted(target: &dyn Target) -> bool {
    REFUSALS.get() == 0 && target.write(&mut Vec::new())
}

/// Reads `message` at most three times after the `first`. The last reading has the result that keeps the most
/// `Some(None)`.
pub(super) fn choose_forms(
    first: &Result<(), DecodeError>,
    message: &[u8],
    lists: &ReceivedLists,
    target: &mut dyn Target,
    read: &dyn Fn(&mut dyn Target) -> Result<(), DecodeError>,
) -> Result<(), DecodeError> {
    let sent = places(message, lists);
    let mut read = |has_inner_form: &dyn Fn(&Place) -> bool| {
        let inner = sent.iter().rev().filter(|place| has_inner_form(place)).map(|place| place.position);
        let outer = INNER_FORMS.replace(inner.collect());
        forget_refusals();
        let result = read(target);
        INNER_FORMS.set(outer);
        result.map(|()| Outcome::of(target))
    };
    let inner = read(&|_| true);
    let is_kept = |place: &Place| inner.as_ref().is_ok_and(|inner| inner.paths.contains(&place.path));
    if inner.is_ok() && sent.iter().all(is_kept) {
        return Ok(());
    }
    match (read(&is_kept), inner) {
        (Ok(mixed), Ok(inner)) if !inner.is_better_than(&mixed, first) => Ok(()),
        (Ok(_), Err(_)) => Ok(()),
        (Err(_), Err(error)) => Err(error),
        (_, Ok(_)) => read(&|_| true).map(drop),
    }
}

/// Describes how well a reading has kept the `Some(None)` of a message.
struct Outcome {
    /// The paths at which its result has `Some(None)`.
    paths: BTreeSet<u64>,
    /// The size of the encoded result, or `None` if it cannot be encoded.
    bytes: Option<usize>,
    refusals: usize,
}

impl Outcome {
    fn of(target: &dyn Target) -> Self {
        let (refusals, mut message) = (REFUSALS.get(), Vec::new());
        let bytes = target.write(&mut message).then_some(message.len());
        let kept = places(&message[..bytes.unwrap_or(0)], &ReceivedLists::default());
        // `collect` would add the code of a sort to the download of a page.
        let mut paths = BTreeSet::new();
        paths.extend(kept.iter().map(|place| place.path));
        Self { paths, bytes, refusals }
    }

    /// The refusals decide for a type that does not write `Some(None)`, unless neither the `first` reading nor the
    /// encodings show an effect of them.
    fn is_better_than(&self, other: &Self, first: &Result<(), DecodeError>) -> bool {
        if self.paths.len() != other.paths.len() {
            return self.paths.len() > other.paths.len();
        }
        let look_equal = first.is_ok() && self.bytes == other.bytes && self.bytes != Some(0);
        !look_equal && self.refusals < other.refusals
    }
}

/// A `Some(None)` in a message.
struct Place {
    /// The number of bytes from its nil to the end of the message.
    position: usize,
    /// The hash of the keys and indices that lead to it.
    path: u64,
}

/// Returns the places of a message, up to its first invalid part.
fn places(message: &[u8], lists: &ReceivedLists) -> Vec<Place> {
    let (mut tokens, mut places) = (Tokens(message), Vec::new());
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    // The hash of the key that is being read, if that is no text.
    let mut key_content = None;
    // Each open container has its path, its keys, and the indices of its remaining values.
    let mut open = vec![(0, Keys::Indices, 0..1)];
    while let Some((parent, keys, indices)) = open.last_mut() {
        let Some(index) = indices.next() else {
            open.pop();
            continue;
        };
        let name = match keys {
            Keys::Indices => None,
            Keys::InList(names) => take_text(names),
            Keys::InMessage => {
                let name = take_text(&mut tokens);
                if name.is_none() {
                    let entry = (*parent, Keys::Entry, 0..2);
                    open.push(entry);
                    continue;
                }
                name
            }
            Keys::Entry => {
                *parent ^= key_content.unwrap_or(0);
                key_content = (index == 0).then_some(0);
                None
            }
        };
        let Ok(token) = tokens.token() else { break };
        let hash = |parent: u64, bytes: Option<&[u8]>| hasher.hash_one((parent, bytes.ok_or(index)));
        let path = || hash(*parent, name);
        let container = match token {
            Token::Array(length) => (path(), Keys::Indices, 0..length),
            Token::Map(length) => (path(), Keys::InMessage, 0..length),
            Token::Row(number) => {
                let Some(row) = lists.row(number) else { break };
                (path(), Keys::InList(Tokens(row.names())), 0..row.len())
            }
            Token::Text(bytes) | Token::Binary(bytes) | Token::Scalar(bytes) => {
                key_content = key_content.map(|content| content ^ hash(path(), Some(bytes)));
                let is_place = token == Token::Scalar(&SOME_NIL);
                places.extend(is_place.then(|| Place { position: tokens.0.len() + 1, path: path() }));
                continue;
            }
        };
        if open.len() > 2 * usize::from(*DEPTH.end()) {
            break;
        }
        open.push(container);
    }
    places
}

/// Where the keys of a container are.
enum Keys<'a> {
    Indices,
    InMessage,
    InList(Tokens<'a>),
    /// One entry of a map, with its key at index 0 and its value at index 1. Unlike a text, that key can contain rows
    /// and `Some(None)`.
    Entry,
}

/// Reads the next value if it is a text.
fn take_text<'a>(tokens: &mut Tokens<'a>) -> Option<&'a [u8]> {
    let mut rest = *tokens;
    let Ok(Token::Text(text)) = rest.token() else { return None };
    *tokens = rest;
    Some(text)
}

/// Records that the reason for an error is `None` or `Some`.
pub(super) fn count_refusal() {
    REFUSALS.set(REFUSALS.get().saturating_add(1));
}

#[cold]
pub(super) fn forget_refusals() {
    REFUSALS.set(0);
}

impl<'de> Decoder<'de> {
    /// Decodes a buffered `Some(None)` in the form that it has in this reading. The cursor is at its nil.
    pub(super) fn chosen_form<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, DecodeError> {
        if self.has_inner_form() { self.value(visitor, true) } else { self.wrapped(|inner| visitor.visit_some(inner)) }
    }

    fn has_inner_form(&self) -> bool {
        INNER_FORMS.with_borrow(|positions| positions.binary_search(&self.cursor.bytes_left()).is_ok())
    }
}

thread_local! {
    /// The refusals of the current reading. serde creates its errors without the decoder, so they belong to the thread.
    static REFUSALS: Cell<usize> = const { Cell::new(0) };
    /// The positions at which the current reading presents only `None`, in ascending order.
    static INNER_FORMS: RefCell<Vec<usize>> = const { RefCell::new(Vec::new()) };
}

#[cfg(test)]
mod tests {
    use std::{
        collections::{BTreeMap, HashMap},
        fmt::Debug,
    };

    use serde::{Deserialize, Deserializer, Serialize};
    use serde_json::Value;

    use crate::wire::codec::{Encoding, Payload, ReceivedLists, ResponseLimits, decode, decode_response, encode_as};

    fn double_option<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Option<T>, D::Error> {
        T::deserialize(from).map(Some)
    }

    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Patch {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "double_option")]
        email: Option<Option<String>>,
    }

    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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
    fn received<T: Payload>(sent: &impl Payload, encoding: Encoding) -> T {
        let mut message = Vec::new();
        encode_as(sent, encoding, &mut message).expect("encodable");
        decode_response((&*message).into(), &mut ReceivedLists::default(), ResponseLimits::DEFAULT).expect("decodable")
    }

    #[track_caller]
    fn check<T: Payload + PartialEq + Debug>(value: &T) {
        for encoding in [Encoding::MessagePack, Encoding::Rows] {
            assert_eq!(&received::<T>(value, encoding), value);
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
        let (limit, forward) = (Step::Limit { limit: Some(None) }, Step::Forward { email: Some(None) });
        let steps = [limit, forward, Step::Patch(clearing()), Step::Flag { flag: Some(()) }];
        check(&steps.iter().cloned().cycle().take(3000).collect::<Vec<_>>());
    }

    #[test]
    fn keys_of_a_map_can_be_any_values() {
        #[derive(Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
        struct Cell {
            row: usize,
            column: usize,
        }
        let steps = [Step::Patch(clearing()), Step::Limit { limit: Some(None) }];
        let cells = |forms: usize| -> HashMap<_, _> {
            (0..40).map(|at| (Cell { row: at / 8, column: at % 8 }, steps[at % forms].clone())).collect()
        };
        check(&cells(1));
        check(&cells(2));
        check(&(cells(1), steps.clone()));
        check(&(0..40).map(|at| (at, steps[at % 2].clone())).collect::<HashMap<_, _>>());
        check(&BTreeMap::from(steps.map(|step| (step, 1))));
    }

    #[test]
    fn harmless_refusal_does_not_count_in_a_result_that_cannot_be_encoded_whole() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Save {
            Create {
                name: String,
                email: Option<String>,
            },
            Update {
                #[serde(skip_serializing)]
                email: Option<Option<String>>,
            },
        }
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Extra {
            #[serde(deserialize_with = "double_option")]
            extra: Option<Option<Value>>,
        }
        let cleared = BTreeMap::from(["email", "extra"].map(|name| (name.to_owned(), Some(None::<u8>))));
        let update = Save::Update { email: Some(None) };
        assert_eq!(received::<Save>(&cleared, Encoding::MessagePack), update);
        assert_eq!(received::<(Extra, Save)>(&(cleared.clone(), cleared), Encoding::MessagePack).1, update);
    }

    #[test]
    fn unwritten_field_is_kept_beside_another_double_option() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Secret {
            #[serde(skip_serializing, deserialize_with = "double_option")]
            email: Option<Option<String>>,
        }
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Account {
            #[serde(flatten)]
            secret: Option<Secret>,
        }
        let (_, account): (Step, Account) = received(&(Step::Patch(clearing()), clearing()), Encoding::MessagePack);
        assert_eq!(account.secret, Some(Secret { email: Some(None) }));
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
    fn type_that_accepts_nil_keeps_its_levels() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Setting {
            Text { label: String, value: Option<String> },
            Json { key: String, value: Option<Value> },
        }
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(tag = "type")]
        enum Change {
            Extra {
                #[serde(default, deserialize_with = "double_option")]
                extra: Option<Option<Value>>,
            },
        }
        check(&Setting::Json { key: "k".into(), value: Some(Value::Null) });
        check(&Change::Extra { extra: Some(None) });
        check(&(Change::Extra { extra: Some(None) }, Step::Patch(clearing())));
    }

    #[test]
    fn message_may_clear_any_number_of_keys() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Update {
            Texts(BTreeMap<String, String>),
            Changes(BTreeMap<String, Option<Option<u8>>>),
        }
        let changes = (0..5000).map(|key| (format!("key {key}"), Some(None))).collect();
        check(&(Update::Changes(changes), Step::Patch(clearing())));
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
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        #[serde(untagged)]
        enum Upsert {
            Create { name: String, email: Option<String> },
            Update { email: Option<Option<String>>, owner: Id },
            Touch {},
        }
        check(&Upsert::Update { email: Some(None), owner: Id::Name("Ada".into()) });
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
