//! Finds changes to a service that break existing clients.
//!
//! A new server reads requests of old clients, and old clients read responses of a new server. In both cases, the
//! question is whether a reader can decode all values of a writer.
//!
//! A server also compares its own description with the descriptions from clients of other versions. These comparisons
//! are limited in time and memory.

mod merged;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ptr,
};

use super::description::{
    EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, Primitive, ServiceDescription, Type,
    TypeDefinition, Variant,
};
use crate::peer_text::printable;

/// An incompatibility between a client's and a server's version of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    /// The name of the method, without the name of the service.
    pub(crate) method: String,
    pub(crate) description: String,
    /// A description for the client. Contains only names that the client has sent, so that a server reveals no others.
    pub(crate) summary: String,
    pub(crate) effect: Effect,
}

/// The effect of a difference on the calls of a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The client must not call the method at all, because calls would lose data without an error, or because it could
    /// never decode the response.
    AllCalls,
    /// Some or all calls fail with an error. The client may still call the method, because the server refuses requests
    /// that it cannot decode.
    SomeCalls,
}

impl ServiceDescription {
    /// Returns the changes in `new` that break clients of this version. Empty if the versions are compatible.
    ///
    /// Methods, optional arguments and fields can be added or removed, and types can be renamed. If an optional field
    /// is removed and another one of the same type is added, this counts as a breaking change: the field may have been
    /// renamed, and its value would be lost. Adding a field is also a breaking change if the receiver refuses unknown
    /// fields because of `#[serde(deny_unknown_fields)]`. Types whose structure is unknown are assumed to be unchanged.
    /// [`uncertain_changes`](Self::uncertain_changes) returns changes whose effect is unknown. After 100 changes, the
    /// list ends with a note that there are more.
    ///
    /// ```
    /// # fn main() -> Result<(), serde_json::Error> {
    /// use rpcnet::reflection::ServiceDescription;
    ///
    /// let old: ServiceDescription = serde_json::from_str(r#"{
    ///     "name": "Greeting",
    ///     "methods": [
    ///         {"name": "greet", "arguments": [], "response": {"primitive": "u8"}, "error": {"primitive": "string"}}
    ///     ],
    ///     "types": {}
    /// }"#)?;
    /// let mut new = old.clone();
    /// assert!(old.breaking_changes(&new).is_empty());
    /// new.methods.clear();
    /// assert_eq!(old.breaking_changes(&new), ["`greet` was removed"]);
    /// # Ok(())
    /// # }
    /// ```
    pub fn breaking_changes(&self, new: &Self) -> Vec<String> {
        // The budget is not limited, because a breaking change that is not found here could be released.
        let found = self.differences_within(usize::MAX, new);
        with_remainder(found.differences.into_iter().map(|difference| difference.description).collect(), found.count)
    }

    /// Returns the changes in `new` that may or may not break clients of this version.
    ///
    /// Whether a field has `#[serde(default)]` is [unknown](Field::uncertain) if an earlier field of its struct has a
    /// type of which rpcnet cannot create a value, such as a validated string or an enum with `#[serde(tag)]`.
    pub fn uncertain_changes(&self, new: &Self) -> Vec<String> {
        let uncertain = self.differences_within(usize::MAX, new).uncertain;
        let count = uncertain.len();
        with_remainder(uncertain.into_iter().take(DIFFERENCES_MAX).collect(), count)
    }

    /// Returns the differences that break calls from clients of this version to servers of the version `server`. Either
    /// description may come from a hostile peer, so the budget is limited, and differences may be missing.
    pub(crate) fn differences(&self, server: &Self) -> Vec<Difference> {
        self.differences_within(BUDGET, server).differences
    }

    fn differences_within(&self, budget: usize, server: &Self) -> Findings {
        let mut found = Findings { budget, ..Findings::default() };
        // Reversed, so that the first method with a name counts.
        let others: BTreeMap<_, _> = server.methods.iter().rev().map(|other| (&other.name, other)).collect();
        for method in &self.methods {
            // Each method with a difference may compare all types again, so this limit keeps the time linear.
            if found.count > DIFFERENCES_MAX || !found.spend(method.name.len() + STEP_COST) {
                break;
            }
            match others.get(&method.name) {
                Some(other) => self.compare(method, server, other, &mut found),
                // The client does not have to prevent these calls, because the server refuses unknown methods.
                None => found.add(&method.name, Effect::SomeCalls, format!("`{}` was removed", method.name), None),
            }
        }
        found
    }

    fn compare<'a>(
        &'a self,
        old: &'a MethodDescription,
        new: &'a Self,
        other: &'a MethodDescription,
        found: &mut Findings,
    ) {
        let name = &old.name;
        if old.requests.is_some() != other.requests.is_some() || old.streams_responses != other.streams_responses {
            let problem = format!("`{name}`: only one version streams the requests or responses");
            return found.add(name, Effect::AllCalls, problem, None);
        }
        if old.idempotent && !other.idempotent {
            let problem = format!("`{name}` is no longer idempotent, but existing clients may send a call twice");
            found.add(name, Effect::SomeCalls, problem, None);
        }
        let mut requests = Comparison::new(name, self, new, false, found);
        requests.fields(&old.arguments, &other.arguments, name, true);
        if let (Some(old), Some(new)) = (&old.requests, &other.requests) {
            requests.types(old, new, &format!("{name} request"));
        }
        requests.finish();
        let mut responses = Comparison::new(name, new, self, true, found);
        responses.types(&other.response, &old.response, &format!("{name} response"));
        responses.compare_deferred();
        responses.is_error = true;
        responses.types(&other.error, &old.error, &format!("{name} error"));
        responses.finish();
    }
}

/// Adds a note to a list that contains fewer than `count` changes.
fn with_remainder(mut changes: Vec<String>, count: usize) -> Vec<String> {
    if count > changes.len() {
        changes.push(format!("there are more changes: only the first {} are listed", changes.len()));
    }
    changes
}

/// The addresses of a writer's and a reader's type in their descriptions, which identify them cheaply.
type Pair = (usize, usize);

fn pair<T>(writer: &T, reader: &T) -> Pair {
    (ptr::from_ref(writer).addr(), ptr::from_ref(reader).addr())
}

/// The differences that were found so far.
#[derive(Default)]
struct Findings {
    differences: Vec<Difference>,
    /// The changes whose effect is unknown. Each is listed for the first method that has it.
    uncertain: Vec<String>,
    /// The number of differences, including those beyond [`DIFFERENCES_MAX`].
    count: usize,
    /// The number of bytes and names that can still be processed. When the budget is used up, the comparison ends
    /// early.
    budget: usize,
    /// The pairs of types that were found to be compatible, and whether the
    /// server is the writer. They are not compared again, because the methods of a large service share most types.
    compatible: BTreeSet<(Pair, bool)>,
}

impl Findings {
    /// Subtracts `cost` from the budget. Returns `false` if the budget is used up.
    fn spend(&mut self, cost: usize) -> bool {
        self.budget = self.budget.saturating_sub(cost);
        self.budget > 0
    }

    /// Adds a difference. The client gets `summary`, or `description` if there is no summary. A summary is necessary if
    /// the description contains names that the client may not know.
    fn add(&mut self, method: &str, effect: Effect, description: String, summary: Option<String>) {
        // The length counts towards the budget, because a hostile peer can send long names.
        self.spend(description.len());
        self.count += 1;
        if self.differences.len() < DIFFERENCES_MAX {
            let (method, description) = (printable(method), printable(&description));
            let summary = summary.map_or_else(|| description.clone(), |summary| printable(&summary));
            self.differences.push(Difference { method, description, summary, effect });
        }
    }
}

/// Compares the types used by the writer and the reader of a message.
struct Comparison<'a, 'f> {
    method: &'a str,
    writer: &'a ServiceDescription,
    reader: &'a ServiceDescription,
    /// Whether the server is the writer.
    is_response: bool,
    /// Whether the message is the error of a handler, which most calls do not return.
    is_error: bool,
    /// The pairs of types that have been compared. Prevents endless recursion for recursive types.
    compared: BTreeSet<Pair>,
    found: &'f mut Findings,
    /// The number of differences before this comparison.
    count_before: usize,
    depth: usize,
    /// The types that are nested too deeply for the stack, with their place and their value of `in_some_values`.
    deferred: VecDeque<(&'a Type, &'a Type, String, bool)>,
    /// Whether only some messages contain the types that are being compared, such as those in an `Option`.
    in_some_values: bool,
}

impl<'a, 'f> Comparison<'a, 'f> {
    fn new(
        method: &'a str,
        writer: &'a ServiceDescription,
        reader: &'a ServiceDescription,
        is_response: bool,
        found: &'f mut Findings,
    ) -> Self {
        Self {
            method,
            writer,
            reader,
            is_response,
            is_error: false,
            compared: BTreeSet::new(),
            count_before: found.count,
            found,
            depth: 0,
            deferred: VecDeque::new(),
            in_some_values: false,
        }
    }

    /// Records the compared types as compatible if there was no difference. Otherwise, they are compared again for each
    /// method that uses them, so that each method reports the difference.
    fn finish(mut self) {
        self.compare_deferred();
        if self.found.count == self.count_before {
            self.found.compatible.extend(self.compared.into_iter().map(|pair| (pair, self.is_response)));
        }
    }

    fn compare_deferred(&mut self) {
        while let Some((writer, reader, place, in_some_values)) = self.deferred.pop_front() {
            self.in_some_values = in_some_values;
            self.types(writer, reader, &place);
        }
        self.in_some_values = false;
    }

    /// Returns whether these types have yet to be compared, and records that they have been.
    fn is_new(&mut self, pair: Pair) -> bool {
        !self.found.compatible.contains(&(pair, self.is_response)) && self.compared.insert(pair)
    }

    /// Adds a problem that prevents the reader from decoding any message that contains the compared type.
    fn breaks(&mut self, problem: String, summary: Option<String>) {
        let all = self.is_response && !self.in_some_values;
        self.add(if all { Effect::AllCalls } else { Effect::SomeCalls }, problem, summary);
    }

    /// Adds a problem that prevents the reader from decoding messages with certain values.
    fn may_break(&mut self, problem: String, summary: Option<String>) {
        self.add(Effect::SomeCalls, problem, summary);
    }

    /// Adds a problem that prevents the reader from decoding any message that contains all these fields of the writer.
    fn breaks_with(&mut self, written: &[&Field], problem: String, summary: Option<String>) {
        match written.iter().any(|field| field.optional || field.uncertain) {
            true => self.may_break(problem, summary),
            false => self.breaks(problem, summary),
        }
    }

    /// Adds a problem that makes the reader lose or change a value without an error.
    fn falsifies(&mut self, problem: String, summary: Option<String>) {
        self.add(Effect::AllCalls, problem, summary);
    }

    fn add(&mut self, effect: Effect, problem: String, summary: Option<String>) {
        let effect = if self.is_error { Effect::SomeCalls } else { effect };
        self.found.add(self.method, effect, problem, summary);
    }

    /// Returns `writer` or `reader`, whichever comes from the client's description.
    fn known<T>(&self, writer: T, reader: T) -> T {
        if self.is_response { reader } else { writer }
    }

    /// Compares types that only some messages contain, such as those in an `Option`, a list or an enum's variant.
    fn within_some_values(&mut self, compare: impl FnOnce(&mut Self)) {
        let before = std::mem::replace(&mut self.in_some_values, true);
        compare(self);
        self.in_some_values = before;
    }

    /// Adds a problem if `reader` can't decode all values of `writer`.
    fn types(&mut self, writer: &'a Type, reader: &'a Type, place: &str) {
        if !self.found.spend(place.len() + STEP_COST) {
            return;
        }
        if self.depth == DEPTH_MAX {
            // The place is shortened, because it would otherwise grow with the number of types.
            let end = &place[place.floor_char_boundary(place.len().saturating_sub(PLACE_BYTES_KEPT))..];
            let end = end.split_once('.').map_or(end, |(_, end)| end);
            let method = &self.method[..self.method.floor_char_boundary(PLACE_BYTES_KEPT)];
            let side = if self.is_error {
                " error"
            } else if self.is_response {
                " response"
            } else {
                ""
            };
            self.deferred.push_back((writer, reader, format!("{method}{side}.(…).{end}"), self.in_some_values));
        } else {
            self.depth += 1;
            self.types_within_limits(writer, reader, place);
            self.depth -= 1;
        }
    }

    fn types_within_limits(&mut self, writer: &'a Type, reader: &'a Type, place: &str) {
        let declared = pair(writer, reader);
        let (writer, reader) = (self.resolved(self.writer, writer), self.resolved(self.reader, reader));
        // A newtype may contain itself in a list or in another container.
        let is_newtype = pair(writer, reader) != declared;
        if is_newtype && (writer.is_container() || reader.is_container()) && !self.is_new(pair(writer, reader)) {
            return;
        }
        match (writer, reader) {
            (Type::Opaque { .. }, _) | (_, Type::Opaque { .. }) => {}
            (Type::Optional(writer), Type::Optional(reader)) => {
                self.within_some_values(|values| values.types(writer, reader, place));
            }
            (Type::Optional(writer), reader) => {
                self.may_break(format!("`{place}` is required, but the sender may omit it"), None);
                self.within_some_values(|values| values.types(writer, reader, place));
            }
            (Type::Primitive(Primitive::Unit), Type::Optional(_)) => {}
            (writer, Type::Optional(reader)) => self.types(writer, reader, place),
            (Type::List(writer) | Type::Array(writer, _), Type::List(reader)) => {
                self.within_some_values(|items| items.types(writer, reader, &format!("{place}[]")));
            }
            (Type::Array(writer, length), Type::Array(reader, expected)) if length == expected => {
                self.types(writer, reader, &format!("{place}[]"));
            }
            (Type::Tuple(writer), Type::Tuple(reader)) if writer.len() == reader.len() => {
                self.elements(writer, reader, place);
            }
            (Type::Map(writer_key, writer), Type::Map(reader_key, reader)) => self.within_some_values(|entries| {
                entries.types(writer_key, reader_key, &format!("{place} key"));
                entries.types(writer, reader, &format!("{place}[]"));
            }),
            (Type::Named(writer_name), Type::Named(reader_name)) => {
                let definitions = self.writer.types.get(writer_name).zip(self.reader.types.get(reader_name));
                if let Some((writer, reader)) = definitions
                    && self.is_new(pair(writer, reader))
                {
                    self.definitions(writer, reader, place);
                }
            }
            (writer, reader) => self.values(writer, reader, place),
        }
    }

    /// Compares types that contain no other types, such as numbers, and types of different kinds.
    fn values(&mut self, writer: &Type, reader: &Type, place: &str) {
        let problem = || format!("`{place}`: sent as `{writer}`, but the receiver expects `{reader}`");
        let known = self.known(writer, reader);
        let summary = || Some(format!("`{place}`: the server uses another type than `{known}`"));
        match decoding(writer, reader) {
            Decoding::Exact => {}
            Decoding::ExactOrError => self.may_break(problem(), summary()),
            Decoding::Rounded => self.falsifies(problem(), summary()),
            Decoding::Error => self.breaks(problem(), summary()),
        }
    }

    fn definitions(&mut self, writer: &'a TypeDefinition, reader: &'a TypeDefinition, place: &str) {
        match (writer, reader) {
            (TypeDefinition::Struct(writer), TypeDefinition::Struct(reader)) => self.data(writer, reader, place),
            (
                TypeDefinition::Enum { tagging, variants },
                TypeDefinition::Enum { tagging: expected, variants: known },
            ) if tagging == expected => {
                self.within_some_values(|values| values.variants(variants, known, tagging, place))
            }
            _ => self.may_break(format!("`{place}`: sender and receiver define the type differently"), None),
        }
    }

    fn variants(&mut self, writer: &'a [Variant], reader: &'a [Variant], tagging: &EnumRepresentation, place: &str) {
        if !self.found.spend(writer.len() * reader.len()) {
            return;
        }
        let ignores_others = reader.iter().any(|known| known.name == OTHER_VARIANTS);
        let skips_data = !matches!(tagging, EnumRepresentation::Adjacent(..));
        for (index, variant) in writer.iter().enumerate().filter(|(_, variant)| variant.name != OTHER_VARIANTS) {
            // The names of untagged variants are not on the wire, so they can be renamed.
            let renamed = || {
                let known = reader.get(index).filter(|_| *tagging == EnumRepresentation::Untagged)?;
                writer.iter().all(|other| other.name != known.name).then_some(known)
            };
            match reader.iter().find(|known| known.name == variant.name).or_else(renamed) {
                Some(known) => {
                    let place = format!("{place}.{}", self.known(&variant.name, &known.name));
                    match tagging {
                        EnumRepresentation::Internal(_) => self.beside_tag(&variant.fields, &known.fields, &place),
                        _ => self.data(&variant.fields, &known.fields, &place),
                    }
                }
                // With `tag` and `content`, serde decodes only variants without data as the one with `#[serde(other)]`.
                None if ignores_others && (skips_data || matches!(variant.fields, Fields::Unit | Fields::Opaque)) => {}
                None => {
                    let problem = format!("`{place}`: the receiver does not know the variant `{}`", variant.name);
                    let summary = || format!("`{place}`: the client does not know all variants");
                    self.may_break(problem, self.is_response.then(summary));
                }
            }
        }
    }

    fn data(&mut self, writer: &'a Fields, reader: &'a Fields, place: &str) {
        if !self.found.spend(place.len()) {
            return;
        }
        match (writer, reader) {
            (Fields::Opaque, _) | (_, Fields::Opaque) | (Fields::Unit, Fields::Unit) => {}
            (Fields::Newtype(writer), Fields::Newtype(reader)) => self.types(writer, reader, place),
            (Fields::Tuple(writer), Fields::Tuple(reader)) if writer.len() == reader.len() => {
                self.elements(writer, reader, place);
            }
            (Fields::Named(writer), Fields::Named(reader)) => self.fields(writer, reader, place, false),
            _ => self.may_break(format!("`{place}`: sender and receiver define the type differently"), None),
        }
    }

    fn elements(&mut self, writer: &'a [Type], reader: &'a [Type], place: &str) {
        for (index, (writer, reader)) in writer.iter().zip(reader).enumerate() {
            self.types(writer, reader, &format!("{place}.{index}"));
        }
    }

    /// Compares the fields of a struct, or the arguments of a method. Most readers ignore unknown fields.
    fn fields(&mut self, writer: &'a [Field], reader: &'a [Field], place: &str, are_arguments: bool) {
        let names: usize = reader.iter().map(|field| 1 + field.aliases.len()).sum();
        if !self.found.spend(writer.len() * names) {
            return;
        }
        let is_ignored =
            |written: &&Field| !written.flattened && !reader.iter().any(|field| field.is_named(&written.name));
        let mut ignored: Vec<&Field> = writer.iter().filter(is_ignored).collect();
        self.flattened(writer, reader, &mut ignored, place);
        if reader.iter().any(|field| field.denies_unknown) {
            ignored.drain(..).for_each(|unknown| self.unknown_field(unknown, place));
        }
        for field in reader.iter().filter(|field| !field.flattened) {
            let name = &field.name;
            let mut matching = writer.iter().filter(|written| !written.flattened && field.is_named(&written.name));
            match matching.next() {
                Some(written) => {
                    let known = self.known(&written.name, name);
                    self.types(&written.ty, &field.ty, &format!("{place}.{known}"));
                    if let Some(second) = matching.next() {
                        self.duplicate_field(written, second, field, place);
                    }
                }
                None if field.uncertain => {
                    let problem = format!("`{place}.{name}` is not sent, and it is unknown whether it has a default");
                    if self.found.spend(problem.len()) && self.found.uncertain.len() <= DIFFERENCES_MAX {
                        self.found.uncertain.push(printable(&problem));
                    }
                }
                None if !field.optional => {
                    let problem = format!("`{place}.{name}` is required, but not sent");
                    let summary = (!self.is_response).then(|| format!("`{place}`: the client omits a required value"));
                    self.breaks(problem, summary);
                }
                None => {
                    let is_renamed = |lost: &&Field| are_arguments || may_be_renamed(&lost.ty, &field.ty);
                    let Some(index) = ignored.iter().position(is_renamed) else { continue };
                    let lost = &ignored.remove(index).name;
                    let problem = format!("`{place}.{lost}` would be lost, because the receiver has `{name}` instead");
                    let known = self.known(lost, name);
                    let summary =
                        Some(format!("`{place}.{known}` would be lost, because the server seems to have renamed it"));
                    match are_arguments {
                        // The server refuses calls in which the lost argument is not `None`.
                        true => self.may_break(problem, summary),
                        false => self.falsifies(problem, summary),
                    }
                }
            }
        }
    }

    /// Reports a field that the reader refuses because it does not know it.
    fn unknown_field(&mut self, unknown: &Field, place: &str) {
        let problem = format!("`{place}`: the receiver refuses the unknown field `{}`", unknown.name);
        let summary = || format!("`{place}`: the client refuses unknown fields");
        self.breaks_with(&[unknown], problem, self.is_response.then(summary));
    }

    /// Reports two written fields that are the same one for the reader: one has its name, and the other an alias.
    fn duplicate_field(&mut self, first: &Field, second: &Field, read: &Field, place: &str) {
        let (name, other) = (&first.name, &second.name);
        let problem = format!("`{place}`: `{name}` and `{other}` are the same field for the receiver");
        let summary = || format!("`{place}.{}`: the server sends this field twice, with different names", read.name);
        self.breaks_with(&[first, second], problem, self.is_response.then(summary));
    }

    /// Replaces a newtype struct with the type of its field, because both have the same encoding.
    fn resolved(&mut self, service: &'a ServiceDescription, mut ty: &'a Type) -> &'a Type {
        // A description from a peer can contain a newtype that contains itself.
        for _ in 0..DEPTH_MAX {
            let Type::Named(name) = ty else { break };
            if !self.found.spend(name.len()) {
                break;
            }
            let Some(TypeDefinition::Struct(Fields::Newtype(field))) = service.types.get(name) else { break };
            ty = field;
        }
        ty
    }
}

/// Returns whether a field that was removed and one that was added may be the same field with another name.
fn may_be_renamed(removed: &Type, added: &Type) -> bool {
    fn value(ty: &Type) -> &Type {
        if let Type::Optional(value) = ty { value } else { ty }
    }
    value(removed) == value(added)
}

impl Type {
    fn is_container(&self) -> bool {
        matches!(self, Self::Optional(_) | Self::List(_) | Self::Array(..) | Self::Tuple(_) | Self::Map(..))
    }
}

impl Field {
    /// Returns whether `name` is the name or an alias of this field.
    fn is_named(&self, name: &str) -> bool {
        !self.flattened && (self.name == name || self.aliases.iter().any(|alias| alias == name))
    }
}

/// The result of decoding the values of one type as another type.
enum Decoding {
    /// All values can be decoded.
    Exact,
    /// Some values can be decoded. The others cause an error.
    ExactOrError,
    /// Some values are rounded without an error.
    Rounded,
    /// No value can be decoded.
    Error,
}

/// Returns how values of the type `writer` are decoded as the type `reader`. Does not compare nested types.
fn decoding(writer: &Type, reader: &Type) -> Decoding {
    let is_byte = |ty: &Type| matches!(ty, Type::Primitive(Primitive::U8));
    let is_text = |ty: &Type| matches!(ty, Type::Text(_) | Type::Primitive(Primitive::Str | Primitive::Char));
    match (writer, reader) {
        (writer, reader) if writer == reader => Decoding::Exact,
        (Type::Text(_) | Type::Primitive(Primitive::Char), Type::Primitive(Primitive::Str)) => Decoding::Exact,
        (writer, reader) if is_text(writer) && is_text(reader) => Decoding::ExactOrError,
        (Type::Primitive(writer), Type::Primitive(reader)) => numbers(*writer, *reader),
        (Type::Binary, Type::List(item)) | (Type::List(item) | Type::Array(item, _), Type::Binary) if is_byte(item) => {
            Decoding::Exact
        }
        // Other pairs of types may have the same encoding, such as text and an enum without data.
        _ => Decoding::ExactOrError,
    }
}

/// Returns how numbers of one type are decoded as another type.
fn numbers(from: Primitive, to: Primitive) -> Decoding {
    match (integer(from), integer(to)) {
        (Some((from_signed, from)), Some((to_signed, to))) => {
            let fits = if from_signed == to_signed { from <= to } else { to_signed && from < to };
            if fits { Decoding::Exact } else { Decoding::ExactOrError }
        }
        (Some((_, bits)), None) => match to {
            // An `f32` represents all integers of up to 24 bits exactly. An `f64` does so for up to 53 bits.
            Primitive::F32 if bits <= 16 => Decoding::Exact,
            Primitive::F64 if bits <= 32 => Decoding::Exact,
            Primitive::F32 | Primitive::F64 if bits <= 64 => Decoding::Rounded,
            _ => Decoding::Error,
        },
        (None, _) => match (from, to) {
            (Primitive::F32, Primitive::F64) => Decoding::Exact,
            (Primitive::F64, Primitive::F32) => Decoding::Rounded,
            _ => Decoding::Error,
        },
    }
}

/// Returns whether an integer type is signed, and its number of bits.
fn integer(primitive: Primitive) -> Option<(bool, u32)> {
    Some(match primitive {
        Primitive::I8 => (true, 8),
        Primitive::I16 => (true, 16),
        Primitive::I32 => (true, 32),
        Primitive::I64 => (true, 64),
        Primitive::I128 => (true, 128),
        Primitive::U8 => (false, 8),
        Primitive::U16 => (false, 16),
        Primitive::U32 => (false, 32),
        Primitive::U64 => (false, 64),
        Primitive::U128 => (false, 128),
        _ => return None,
    })
}

/// The [budget](Findings::budget) for a comparison with a peer's description. It is enough for 20,000 fields with short
/// names, and using it up takes some milliseconds.
const BUDGET: usize = 2 << 20;

/// The fixed cost of comparing two types or methods, which is subtracted from the [budget](Findings::budget).
const STEP_COST: usize = 50;

/// The maximum number of reported differences. Clients do not prevent calls to incompatible methods beyond this limit.
const DIFFERENCES_MAX: usize = 100;

/// The nesting depth at which a comparison continues with an empty stack.
const DEPTH_MAX: usize = 64;

/// The length of the end of a place that is kept at that depth.
const PLACE_BYTES_KEPT: usize = 40;

#[cfg(test)]
mod tests;
