//! Finds changes to a service that break existing clients.
//!
//! A new server reads requests of old clients, and old clients read responses of a new server. In both cases, the
//! question is whether a reader can decode all values of a writer.
//!
//! A server also compares its own description with the descriptions from clients of other versions. These comparisons
//! are limited in time and memory.

use std::collections::BTreeSet;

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
    /// At most 100 changes are returned.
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
        let differences = self.differences_within(usize::MAX, new);
        differences.into_iter().map(|difference| difference.description).collect()
    }

    /// Returns the differences that break calls from clients of this version to servers of the version `server`. Either
    /// description may come from a hostile peer, so the budget is limited, and differences may be missing.
    pub(crate) fn differences(&self, server: &Self) -> Vec<Difference> {
        self.differences_within(BUDGET, server)
    }

    fn differences_within(&self, budget: usize, server: &Self) -> Vec<Difference> {
        let mut found = Findings { differences: Vec::new(), count: 0, budget, compatible: BTreeSet::new() };
        for method in &self.methods {
            if !found.spend(server.methods.len() + STEP_COST) {
                break;
            }
            match server.methods.iter().find(|other| other.name == method.name) {
                Some(other) => self.compare(method, server, other, &mut found),
                // The client does not have to prevent these calls, because the server refuses unknown methods.
                None => found.add(&method.name, Effect::SomeCalls, format!("`{}` was removed", method.name), None),
            }
        }
        found.differences
    }

    fn compare<'a>(
        &'a self,
        old: &'a MethodDescription,
        new: &'a Self,
        other: &'a MethodDescription,
        found: &mut Findings<'a>,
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
        responses.is_error = true;
        responses.types(&other.error, &old.error, &format!("{name} error"));
        responses.finish();
    }
}

/// The differences that were found so far.
struct Findings<'a> {
    differences: Vec<Difference>,
    /// The number of differences, including those beyond [`DIFFERENCES_MAX`].
    count: usize,
    /// The number of bytes and names that can still be processed. When the budget is used up, the comparison ends
    /// early.
    budget: usize,
    /// The pairs of types that were found to be compatible: the writer's type, the reader's type, and whether the
    /// server is the writer. They are not compared again, because the methods of a large service share most types.
    compatible: BTreeSet<(&'a str, &'a str, bool)>,
}

impl Findings<'_> {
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
    compared: BTreeSet<(&'a str, &'a str)>,
    found: &'f mut Findings<'a>,
    /// The number of differences before this comparison.
    count_before: usize,
    depth: usize,
    /// Whether a part was not compared because it is nested too deeply.
    is_incomplete: bool,
    /// Whether only some messages contain the types that are being compared, such as those in an `Option`.
    in_some_values: bool,
}

impl<'a, 'f> Comparison<'a, 'f> {
    fn new(
        method: &'a str,
        writer: &'a ServiceDescription,
        reader: &'a ServiceDescription,
        is_response: bool,
        found: &'f mut Findings<'a>,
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
            is_incomplete: false,
            in_some_values: false,
        }
    }

    /// Records the compared types as compatible if there was no difference. Otherwise, they are compared again for each
    /// method that uses them, so that each method reports the difference.
    fn finish(self) {
        if self.found.count == self.count_before && !self.is_incomplete {
            let pairs = self.compared.into_iter().map(|(writer, reader)| (writer, reader, self.is_response));
            self.found.compatible.extend(pairs);
        }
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
        if self.depth == DEPTH_MAX {
            self.is_incomplete = true;
        } else if self.found.spend(place.len() + STEP_COST) {
            self.depth += 1;
            self.types_within_limits(writer, reader, place);
            self.depth -= 1;
        }
    }

    fn types_within_limits(&mut self, writer: &'a Type, reader: &'a Type, place: &str) {
        let (writer, reader) = (self.resolved(self.writer, writer), self.resolved(self.reader, reader));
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
                let pair = (writer_name.as_str(), reader_name.as_str());
                let is_compatible = self.found.compatible.contains(&(pair.0, pair.1, self.is_response));
                if !is_compatible && self.compared.insert(pair) {
                    let definition = |service: &'a ServiceDescription, name| service.types.get(name);
                    let writer = definition(self.writer, writer_name);
                    if let (Some(writer), Some(reader)) = (writer, definition(self.reader, reader_name)) {
                        self.definitions(writer, reader, place);
                    }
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
            ) if tagging == expected => self.within_some_values(|values| {
                let skips_data = *tagging == EnumRepresentation::External;
                values.variants(variants, known, skips_data, place);
            }),
            _ => self.may_break(format!("`{place}`: sender and receiver define the type differently"), None),
        }
    }

    fn variants(&mut self, writer: &'a [Variant], reader: &'a [Variant], skips_data: bool, place: &str) {
        if !self.found.spend(writer.len() * reader.len()) {
            return;
        }
        let ignores_others = reader.iter().any(|known| known.name == OTHER_VARIANTS);
        for variant in writer.iter().filter(|variant| variant.name != OTHER_VARIANTS) {
            match reader.iter().find(|known| known.name == variant.name) {
                Some(known) => self.data(&variant.fields, &known.fields, &format!("{place}.{}", variant.name)),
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
        let is_ignored = |written: &&Field| !reader.iter().any(|field| field.is_named(&written.name));
        let mut ignored: Vec<&Field> = writer.iter().filter(is_ignored).collect();
        if reader.iter().any(|field| field.denies_unknown) {
            ignored.drain(..).for_each(|unknown| self.unknown_field(unknown, place));
        }
        for field in reader {
            let name = &field.name;
            let mut matching = writer.iter().filter(|written| field.is_named(&written.name));
            match matching.next() {
                Some(written) => {
                    let known = self.known(&written.name, name);
                    self.types(&written.ty, &field.ty, &format!("{place}.{known}"));
                    if let Some(second) = matching.next() {
                        self.duplicate_field(written, second, field, place);
                    }
                }
                None if !field.optional => {
                    let problem = format!("`{place}.{name}` is required, but not sent");
                    let summary = (!self.is_response).then(|| format!("`{place}`: the client omits a required value"));
                    match field.uncertain {
                        true => self.may_break(problem, summary),
                        false => self.breaks(problem, summary),
                    }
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

impl Field {
    /// Returns whether `name` is the name or an alias of this field.
    fn is_named(&self, name: &str) -> bool {
        self.name == name || self.aliases.iter().any(|alias| alias == name)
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

/// The maximum nesting depth of compared types.
const DEPTH_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Deserializer, de::DeserializeOwned};

    use super::*;
    use crate::schema::TypeTable;

    /// Describes a service with one method that takes and returns a `T`.
    fn service<T: DeserializeOwned>() -> ServiceDescription {
        let mut types = TypeTable::default();
        let method = MethodDescription {
            name: "call".into(),
            documentation: String::new(),
            arguments: vec![types.describe_field::<T>("value")],
            requests: None,
            response: types.describe::<T>(),
            streams_responses: false,
            error: types.describe::<()>(),
            idempotent: false,
            timeout: None,
            allowed_callers: Vec::new(),
        };
        ServiceDescription { methods: vec![method], types: types.into_definitions(), ..ServiceDescription::new("", "") }
    }

    #[track_caller]
    fn check<Old: DeserializeOwned, New: DeserializeOwned>(expected: &[&str]) {
        assert_eq!(service::<Old>().breaking_changes(&service::<New>()), expected);
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Old {
        id: u32,
        note: Option<String>,
        next: Vec<Old>,
        kind: OldKind,
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    enum OldKind {
        A,
        B(u8),
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Compatible {
        id: Id,
        note: Option<String>,
        next: Vec<Compatible>,
        kind: OldKind,
        added: Option<u8>,
        #[serde(default)]
        priority: u8,
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Id(u32);

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Breaking {
        id: String,
        next: Vec<Breaking>,
        kind: NewKind,
        added: u8,
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    enum NewKind {
        A,
        C,
    }

    #[test]
    fn optional_fields_can_be_added_and_types_renamed() {
        check::<Old, Old>(&[]);
        check::<Old, Compatible>(&[]);
    }

    #[test]
    fn reports_changes_that_either_side_cannot_decode() {
        check::<Old, Breaking>(&[
            "`call.value.id`: sent as `u32`, but the receiver expects `String`",
            "`call.value.kind`: the receiver does not know the variant `B`",
            "`call.value.added` is required, but not sent",
            "`call response.id`: sent as `String`, but the receiver expects `u32`",
            "`call response.kind`: the receiver does not know the variant `C`",
        ]);
    }

    fn field(name: &str, ty: Type) -> Field {
        let (name, aliases) = (name.to_owned(), Vec::new());
        Field { name, ty, optional: true, uncertain: false, aliases, denies_unknown: false }
    }

    #[test]
    fn limits_the_time_and_depth_of_comparisons_with_hostile_descriptions() {
        let named = |name: &str| Type::Named(name.to_owned());
        let newtype = |name: &str| TypeDefinition::Struct(Fields::Newtype(named(name)));
        // A newtype that contains itself, and types that are nested more deeply than the stack allows.
        let mut hostile = service::<Endless>();
        hostile.types = (0..50_000)
            .map(|level| {
                let next = field("next", named(&format!("T{}", level + 1)));
                (format!("T{level}"), TypeDefinition::Struct(Fields::Named(vec![next])))
            })
            .collect();
        hostile.types.insert("Itself".into(), newtype("Itself"));
        hostile.methods[0].arguments = vec![field("value", named("T0")), field("itself", named("Itself"))];
        let server = service::<Endless>();
        assert_eq!(hostile.differences(&server), []);
        // The types are nested too deeply to be compared completely, so each method compares them again.
        hostile.methods = vec![hostile.methods[0].clone(); 50_000];
        assert_eq!(hostile.differences(&server), []);
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct WithNote {
        note: Option<String>,
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct WithRemark {
        remark: Option<String>,
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct WithPriority {
        priority: Option<u8>,
    }

    #[test]
    fn reports_a_field_that_may_have_been_renamed() {
        check::<WithNote, WithPriority>(&[]);
        let (old, new) = (service::<WithNote>(), service::<WithRemark>());
        let differences = old.differences(&new);
        let [request, response] = &*differences else { panic!("{differences:?}") };
        assert_eq!([request.effect, response.effect], [Effect::AllCalls; 2]);
        for Difference { summary, .. } in [request, response] {
            assert!(summary.contains(".note` would be lost"), "{summary}");
            assert!(!summary.contains("remark"), "a name that the client has not sent: {summary}");
        }
    }

    #[test]
    fn calls_are_prevented_if_the_response_can_never_be_decoded() {
        // `String` and an enum without data have the same encoding, as have arrays and tuples.
        check_calls_are_possible::<String, NewKind>();
        check_calls_are_possible::<(f64, f64), [f64; 2]>();
        check_calls_are_possible::<(), Option<u8>>();
        // The server refuses a request that it can't decode. If only the client can't decode the response, the handler
        // would run first, so the client must not make the call.
        let differences = service::<u8>().differences(&service::<String>());
        let effects: Vec<_> = differences.iter().map(|difference| difference.effect).collect();
        assert_eq!(effects, [Effect::SomeCalls, Effect::AllCalls]);
    }

    #[track_caller]
    fn check_calls_are_possible<A: DeserializeOwned, B: DeserializeOwned>() {
        let (a, b) = (service::<A>(), service::<B>());
        for differences in [a.differences(&b), b.differences(&a)] {
            let prevents = differences.iter().find(|difference| difference.effect == Effect::AllCalls);
            assert_eq!(prevents, None);
        }
    }

    #[test]
    fn limits_the_memory_for_differences() {
        let mut hostile = service::<u8>();
        let long = Type::Tuple(vec![Type::Named("x".repeat(30_000))]);
        hostile.types.insert("T".into(), TypeDefinition::Struct(Fields::Newtype(long)));
        hostile.methods[0].response = Type::Named("T".into());
        hostile.methods = vec![hostile.methods[0].clone(); 1_000];
        let differences = hostile.differences(&service::<u8>());
        let bytes: usize = differences.iter().map(|difference| difference.description.len()).sum();
        assert!(!differences.is_empty() && bytes < 100_000, "{bytes}");
    }

    #[test]
    fn limits_the_time_to_compare_fields_with_many_aliases() {
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Order {
            id: u8,
        }
        let mut hostile = service::<Order>();
        let Some(TypeDefinition::Struct(Fields::Named(fields))) = hostile.types.get_mut("Order") else {
            unreachable!("the type is a struct")
        };
        fields[0].aliases = vec![String::new(); 10_000];
        let order = hostile.types["Order"].clone();
        let numbers = 0..300;
        hostile.types.extend(numbers.clone().map(|number| (format!("Order{number}"), order.clone())));
        let method = hostile.methods[0].clone();
        let response = |number| Type::Named(format!("Order{number}"));
        hostile.methods =
            numbers.map(|number| MethodDescription { response: response(number), ..method.clone() }).collect();
        // This difference is not found, because the comparison uses up its budget first.
        hostile.methods.push(MethodDescription { name: "missing".into(), ..hostile.methods[0].clone() });
        assert_eq!(hostile.differences(&service::<Order>()), []);
    }

    #[test]
    fn compares_all_methods_of_a_large_service() {
        let structure = |fields| TypeDefinition::Struct(Fields::Named(fields));
        let mut old = service::<u8>();
        // All methods share a struct with 200 fields, whose types have 20 fields each.
        let numbers = (0..20).map(|number| field(&format!("number{number}"), Type::Primitive(Primitive::U64)));
        let part = structure(numbers.collect());
        let parts = (0..200).map(|number| format!("Part{number}"));
        let fields = parts.clone().map(|name| field(&name, Type::Named(name.clone())));
        old.types = parts.clone().map(|name| (name, part.clone())).collect();
        old.types.insert("Shared".into(), structure(fields.collect()));
        let shared = field("shared", Type::Named("Shared".into()));
        let method = MethodDescription { arguments: vec![shared], ..old.methods[0].clone() };
        let named = |number| MethodDescription { name: format!("call{number}"), ..method.clone() };
        old.methods = (0..100).map(named).collect();
        let mut new = old.clone();
        new.methods[99].response = Type::Primitive(Primitive::U16);
        let expected = "`call99 response`: sent as `u16`, but the receiver expects `u8`";
        assert_eq!(old.breaking_changes(&new), [expected]);
    }

    #[test]
    fn an_incompatible_type_is_reported_for_each_method() {
        let mut old = service::<WithNote>();
        old.methods.push(MethodDescription { name: "other".into(), ..old.methods[0].clone() });
        let mut new = service::<WithRemark>();
        new.methods.push(MethodDescription { name: "other".into(), ..new.methods[0].clone() });
        let differences = old.differences(&new);
        let methods: Vec<_> = differences.iter().map(|difference| &*difference.method).collect();
        assert_eq!(methods, ["call", "call", "other", "other"]);
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Endless {
        next: Option<Box<Endless>>,
    }

    #[test]
    fn compares_primitive_types_by_their_ranges_of_values() {
        // Request types may become wider, and response types narrower. A type that a method uses for both can't change
        // in either direction.
        check::<u8, u16>(&["`call response`: sent as `u16`, but the receiver expects `u8`"]);
        check::<u16, i16>(&[
            "`call.value`: sent as `u16`, but the receiver expects `i16`",
            "`call response`: sent as `i16`, but the receiver expects `u16`",
        ]);
        check::<u8, Option<u8>>(&["`call response` is required, but the sender may omit it"]);
        check::<bytes::Bytes, Vec<u8>>(&[]);
    }

    #[test]
    fn detects_optional_fields_even_if_another_field_rejects_all_sample_values() {
        #[derive(Deserialize)]
        #[serde(tag = "type")]
        #[allow(dead_code)]
        enum Tagged {
            A { count: u8 },
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Event {
            kind: Tagged,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        #[serde(rename = "Event")]
        struct NewEvent {
            kind: Tagged,
            note: Option<String>,
        }
        check::<Event, NewEvent>(&[]);
        check::<NewEvent, Event>(&[]);
    }

    #[test]
    fn an_option_with_its_own_deserialize_function_is_required() {
        fn some<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u8>, D::Error> {
            Option::deserialize(deserializer)
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Order {
            id: u8,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct NewOrder {
            id: u8,
            #[serde(deserialize_with = "some")]
            priority: Option<u8>,
            #[serde(default, deserialize_with = "some")]
            discount: Option<u8>,
        }
        check::<Order, NewOrder>(&["`call.value.priority` is required, but not sent"]);
    }

    #[test]
    fn reports_fields_that_the_receiver_refuses_as_unknown() {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        #[allow(dead_code)]
        struct Order {
            id: u8,
            kind: Kind,
        }
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        #[allow(dead_code)]
        enum Kind {
            A { count: u8 },
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct NewOrder {
            id: u8,
            kind: NewKind,
            note: Option<String>,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        enum NewKind {
            A {
                count: u8,
                #[serde(default)]
                tags: Vec<String>,
            },
        }
        check::<Order, Order>(&[]);
        check::<Order, NewOrder>(&[
            "`call response`: the receiver refuses the unknown field `note`",
            "`call response.kind.A`: the receiver refuses the unknown field `tags`",
        ]);
        check::<NewOrder, Order>(&[
            "`call.value`: the receiver refuses the unknown field `note`",
            "`call.value.kind.A`: the receiver refuses the unknown field `tags`",
        ]);
        let differences = service::<Order>().differences(&service::<NewOrder>());
        for Difference { summary, effect, .. } in differences {
            assert_eq!(effect, Effect::SomeCalls, "the server may omit the field");
            assert!(
                !summary.contains("note") && !summary.contains("tags"),
                "a name that the client has not sent: {summary}"
            );
        }
    }

    #[test]
    fn fields_of_nested_structs_do_not_affect_outer_ones() {
        #[derive(Deserialize)]
        #[serde(tag = "type")]
        #[allow(dead_code)]
        enum Kind {
            A { count: u8 },
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Customer {
            note: String,
            #[serde(flatten)]
            more: std::collections::BTreeMap<String, String>,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Product {
            title: String,
            kind: Kind,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct NewProduct {
            #[serde(alias = "name")]
            title: String,
            kind: Kind,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Order {
            customer: Customer,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct NewOrder {
            customer: Customer,
            note: Option<String>,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Item {
            product: Product,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct NewItem {
            product: NewProduct,
        }
        check::<Order, NewOrder>(&[]);
        check_calls_are_possible::<Item, NewItem>();
    }

    #[test]
    fn reports_two_fields_that_are_one_for_the_receiver() {
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Order {
            note: String,
            remark: String,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct NewOrder {
            #[serde(alias = "note")]
            remark: String,
        }
        check::<Order, NewOrder>(&[
            "`call.value`: `note` and `remark` are the same field for the receiver",
            "`call response.note` is required, but not sent",
        ]);
        let differences = service::<NewOrder>().differences(&service::<Order>());
        let duplicate = differences.iter().find(|difference| difference.description.contains("are the same field"));
        let duplicate = duplicate.expect("the client cannot decode responses");
        assert_eq!(duplicate.effect, Effect::AllCalls);
        assert!(!duplicate.summary.contains("note"), "a name that the client has not sent: {}", duplicate.summary);
    }

    #[test]
    fn an_optional_field_can_replace_one_of_another_type() {
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Address {
            street: String,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Payment {
            amount: u32,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Order {
            address: Option<Address>,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        #[serde(rename = "Order")]
        struct NewOrder {
            payment: Option<Payment>,
        }
        check::<Order, NewOrder>(&[]);
    }

    #[test]
    fn calls_are_possible_if_a_new_field_may_have_a_default() {
        #[derive(Deserialize)]
        #[serde(tag = "type")]
        #[allow(dead_code)]
        enum Kind {
            A { count: u8 },
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct Order {
            kind: Kind,
        }
        #[derive(Deserialize)]
        #[allow(dead_code)]
        struct NewOrder {
            kind: Kind,
            #[serde(default)]
            tags: Vec<String>,
        }
        check_calls_are_possible::<Order, NewOrder>();
    }
}
