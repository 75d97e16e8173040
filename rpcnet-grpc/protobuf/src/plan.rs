//! The instructions that binding produces, and that `decode` and `encode` follow.
//!
//! A [`Node`] relates one MessagePack value to some fields of a message. A [`Codec`] relates one MessagePack value to
//! one value of a field. Messages refer to each other by their index, so that they can be recursive.

use std::sync::atomic::{AtomicBool, Ordering};

use prost::encoding::WireType;

use crate::{
    decode::FlatMember,
    error::{TranscodeError, invalid},
    msgpack::{self, Container},
    short_bytes::Literal,
    time::Time,
    wire::IntegerType,
};

/// The index of a [`Message`] in its plan.
pub(crate) type MessageId = usize;

/// A Protobuf message that is bound to one Rust type.
#[derive(Default)]
pub(crate) struct Message {
    pub(crate) full_name: String,
    /// All declared fields, sorted by number.
    pub(crate) slots: Vec<FieldSlot>,
    pub(crate) oneofs: usize,
    pub(crate) denies_unknown: bool,
    pub(crate) body: Node,
    /// The members of `body`, if requests can be converted in one pass.
    pub(crate) flat: Option<Vec<FlatMember>>,
}

impl Message {
    /// Returns the slot of a field and its index. Most messages number their fields from 1 without gaps.
    #[inline]
    pub(crate) fn slot(&self, number: u32) -> Option<(usize, &FieldSlot)> {
        let usual = number as usize - 1;
        if let Some(slot) = self.slots.get(usual).filter(|slot| slot.number == number) {
            return Some((usual, slot));
        }
        let index = self.slots.binary_search_by_key(&number, |slot| slot.number).ok()?;
        Some((index, &self.slots[index]))
    }
}

/// A declared field, as the first pass over a message sees it.
pub(crate) struct FieldSlot {
    pub(crate) name: String,
    pub(crate) number: u32,
    pub(crate) wire_type: WireType,
    pub(crate) label: Label,
    pub(crate) oneof: Option<usize>,
    /// The reason why requests must not set the field.
    pub(crate) refusal: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Label {
    /// Zero is not sent.
    Implicit,
    /// Zero differs from an unset field.
    Explicit,
    Required,
    Repeated,
    Packed,
}

/// A field with a partner in Rust.
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) number: u32,
    pub(crate) wire_type: WireType,
    pub(crate) label: Label,
    /// The index in [`Message::slots`].
    pub(crate) slot: usize,
    pub(crate) codec: Codec,
    pub(crate) usual: Usual,
    /// A record with the default of proto2, or nothing for zero.
    pub(crate) default: Vec<u8>,
}

#[derive(Default)]
pub(crate) enum Node {
    #[default]
    Unit,
    /// A text that Protobuf does not carry: the `dtype` of a tensor.
    Constant(Name),
    Single(Field),
    Optional(Box<Node>),
    /// A list with an optional fixed length, or a map whose codec is a message with an `Entry`.
    Repeated(Field, Container, Option<usize>),
    /// A key and a value. It is the only node that stands for two MessagePack values.
    Entry(Box<[Field; 2]>),
    Tuple(Vec<Node>),
    Struct(Struct),
    Oneof(Box<Oneof>),
    Time(Time),
}

pub(crate) enum Codec {
    Bool,
    Integer(Integer),
    Float,
    Double,
    String,
    Char,
    /// A text that a worker may also write as a number.
    Decimal,
    I128,
    U128,
    Bytes,
    ByteArray(usize),
    JsonText,
    /// The `null_value` of `google.protobuf.Value`.
    JsonNull,
    /// The `number_value` of `google.protobuf.Value`.
    JsonNumber,
    Enum(Box<Enum>),
    Message(MessageId),
}

/// The values of a field that both formats spell alike, apart from their framing. One branch converts them.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(crate) enum Usual {
    /// The varints from zero to `max`.
    Unsigned {
        max: u64,
    },
    Bool,
    Float,
    Double,
    Text,
    None,
}

impl Usual {
    pub(crate) fn of(codec: &Codec, wire_type: WireType) -> Self {
        match codec {
            Codec::Integer(Integer { ty, min: ..=0, max }) if wire_type == WireType::Varint && !ty.is_zigzag() => {
                Self::Unsigned { max: *max }
            }
            Codec::Bool => Self::Bool,
            Codec::Float => Self::Float,
            Codec::Double => Self::Double,
            Codec::String => Self::Text,
            _ => Self::None,
        }
    }
}

/// The largest integer that no other integer is rounded to in a `double`.
pub(crate) const EXACT_INTEGER_MAX: f64 = ((1_u64 << f64::MANTISSA_DIGITS) - 1) as f64;

/// An integer, with the range that both sides can represent.
pub(crate) struct Integer {
    pub(crate) ty: IntegerType,
    pub(crate) min: i64,
    pub(crate) max: u64,
}

impl Integer {
    #[inline]
    pub(crate) fn contains(&self, value: i128) -> bool {
        (self.min.into()..=self.max.into()).contains(&value)
    }

    #[cold]
    pub(crate) fn out_of_range(&self) -> TranscodeError {
        invalid(format!("expected an integer from {} to {}", self.min, self.max))
    }
}

/// The name of a field, a variant or a tag in MessagePack.
pub(crate) struct Name {
    /// The name that Rust reads, as a MessagePack text.
    pub(crate) encoded: Literal,
    /// The name that Rust writes, as a MessagePack text.
    pub(crate) written: Literal,
    /// All names that a worker may write. The first is the one that Rust writes.
    pub(crate) accepted: Vec<String>,
}

impl Name {
    pub(crate) fn new(name: &str) -> Self {
        Self::with_others(name, None, &[])
    }

    pub(crate) fn with_others(name: &str, written_as: Option<&str>, aliases: &[String]) -> Self {
        let encode = |name| {
            let mut encoded = Vec::new();
            msgpack::write_str(&mut encoded, name);
            Literal::new(encoded)
        };
        let accepted = written_as.into_iter().chain([name]).map(str::to_owned).chain(aliases.to_vec()).collect();
        Self { encoded: encode(name), written: encode(written_as.unwrap_or(name)), accepted }
    }

    pub(crate) fn text(&self) -> &str {
        &self.accepted[0]
    }

    pub(crate) fn accepts(&self, name: &str) -> bool {
        self.accepted.iter().any(|accepted| accepted == name)
    }

    /// Returns the position of the name that a worker means. The names that Rust writes take precedence.
    pub(crate) fn position<'a>(mut names: impl Iterator<Item = &'a Self> + Clone, name: &str) -> Option<usize> {
        names.clone().position(|known| known.text() == name).or_else(|| names.position(|known| known.accepts(name)))
    }
}

pub(crate) struct Struct {
    pub(crate) members: Vec<Member>,
    pub(crate) flattened: Vec<Flattened>,
    /// The keys that are left out on purpose.
    pub(crate) ignored: Vec<String>,
    pub(crate) outdated: Outdated,
}

impl Struct {
    pub(crate) fn new(message: &str, members: Vec<Member>) -> Self {
        Self { members, flattened: Vec::new(), ignored: Vec::new(), outdated: Outdated::new(message) }
    }

    /// Returns the keys of the struct, without the keys of flattened values.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.members.iter().flat_map(|member| &member.name.accepted).chain(&self.ignored).map(String::as_str)
    }
}

/// A value whose entries stand beside the members of a struct.
pub(crate) struct Flattened {
    pub(crate) node: Node,
    /// The keys of the struct's other fields, which a client must not set through this one.
    pub(crate) foreign_keys: Vec<String>,
}

pub(crate) struct Member {
    pub(crate) name: Name,
    pub(crate) node: Node,
    pub(crate) absence: Absence,
}

impl Member {
    pub(crate) fn required(name: &str, node: Node) -> Self {
        Self { name: Name::new(name), node, absence: Absence::Never }
    }
}

/// When the MessagePack map of a struct lacks a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Absence {
    Never,
    /// Requests always have it, as zero or `None` if the field is unset.
    InResponses,
    /// Requests lack it if the field is unset, so that serde's default applies.
    IfUnset,
}

/// A Protobuf enum that is bound to the names of variants.
pub(crate) struct Enum {
    /// Sorted by number.
    pub(crate) values: Vec<(i32, Name)>,
    pub(crate) excluded: Vec<i32>,
    pub(crate) other: Option<Other>,
}

impl Enum {
    pub(crate) fn name(&self, number: i32) -> Option<&Name> {
        let index = self.values.binary_search_by_key(&number, |(number, _)| *number).ok()?;
        Some(&self.values[index].1)
    }
}

pub(crate) struct Oneof {
    pub(crate) name: String,
    pub(crate) tagging: Tagging,
    pub(crate) variants: Vec<Variant>,
    pub(crate) other: Option<Other>,
}

impl Oneof {
    pub(crate) fn variant(&self, name: &str) -> Option<&Variant> {
        Name::position(self.variants.iter().map(|variant| &variant.name), name).map(|index| &self.variants[index])
    }
}

pub(crate) struct Variant {
    pub(crate) name: Name,
    pub(crate) field: Field,
    pub(crate) has_data: bool,
}

pub(crate) enum Tagging {
    External,
    Internal(Name),
    Adjacent(Name, Name),
    Untagged,
    /// `google.protobuf.Value`, whose variants have the names of its fields.
    Json,
}

/// The fallback of an enum with `#[serde(other)]`.
pub(crate) struct Other {
    /// A name that no variant has.
    pub(crate) name: Name,
    pub(crate) outdated: Outdated,
}

/// Logs once that workers have a newer version of a type than the `.proto` file.
pub(crate) struct Outdated {
    declaration: String,
    is_logged: AtomicBool,
}

impl Outdated {
    pub(crate) fn new(declaration: &str) -> Self {
        Self { declaration: declaration.to_owned(), is_logged: AtomicBool::new(false) }
    }

    pub(crate) fn report(&self, name: &str) {
        const NAME_BYTES_MAX: usize = 64;
        if !self.is_logged.swap(true, Ordering::Relaxed) {
            let name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
            tracing::warn!(
                "a response has {name:?}, which `{}` lacks, so gRPC clients do not receive it: update the .proto file",
                self.declaration
            );
        }
    }
}
