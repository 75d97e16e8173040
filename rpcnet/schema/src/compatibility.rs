//! Finds changes to a service that break existing clients.
//!
//! A new server reads requests of old clients, and old clients read responses of a new server. In both cases, the
//! question is whether a reader can decode all values that a writer writes. If the descriptions cannot tell, the change
//! is uncertain.
//!
//! A server also compares its own description with the descriptions from clients of other versions. These comparisons
//! are limited in time and memory.

mod earlier;
mod fields;
mod meaning;
mod merged;
mod values;
mod variants;
mod write_back;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ptr,
};

pub use self::earlier::{Changes, Revision};
use self::{earlier::is_mistake, write_back::NewFields};
use crate::{
    EnumRepresentation, Field, Fields, MethodDescription, ServiceDescription, Type, TypeDefinition,
    names::{printable, short_name},
    warnings::is_nameless,
};

/// An incompatibility between a client's and a server's version of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The name of the method, without the name of the service.
    pub method: String,
    /// A description for the owner of the server.
    pub description: String,
    /// A description for the client. Contains only names that the client has sent, so that a server reveals no others.
    pub summary: String,
    /// The calls that the difference affects.
    pub effect: Effect,
}

/// The effect of a difference on the calls of a method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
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
    /// Methods, optional arguments and fields can be added, and types can be renamed. If an optional field is removed
    /// and another one with the same structure is added, this counts as a breaking change: the field may have been
    /// renamed, and its value would be lost. Adding a field is also a breaking change if the receiver refuses unknown
    /// fields because of `#[serde(deny_unknown_fields)]`, or if clients receive its type and send it back, which resets
    /// the field. So is a field of a request that becomes required, because clients in other languages may omit it.
    /// [`uncertain_changes`](Self::uncertain_changes) returns the changes whose effect is unknown. After 100 changes,
    /// the list ends with a note that there are more.
    ///
    /// ```
    /// # fn main() -> Result<(), serde_json::Error> {
    /// use rpcnet_schema::ServiceDescription;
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
        let found = self.all_differences(new);
        with_remainder(found.differences.into_iter().map(|difference| difference.description).collect(), found.count)
    }

    /// Returns the changes in `new` that may or may not break clients of this version.
    ///
    /// These include each part that is not described in one of the versions, a value that the receiver would ignore, a
    /// text whose type has another name, and a new field of which it is [unknown](Field::uncertain) whether it has a
    /// default.
    pub fn uncertain_changes(&self, new: &Self) -> Vec<String> {
        self.all_differences(new).into_uncertain()
    }

    /// Returns the [uncertain changes](Self::uncertain_changes) that the descriptions show. Leaves out the parts that
    /// are equally undescribed in both versions, which [`warnings`](Self::warnings) lists, and the undescribed types
    /// that `new` describes.
    pub fn visible_uncertain_changes(&self, new: &Self) -> Vec<String> {
        self.differences_within(usize::MAX, Doubts::Visible, new).into_uncertain()
    }

    /// Returns the differences that break calls from clients of this version to servers of the version `server`. Either
    /// description may come from a hostile peer, so the budget is limited, and differences may be missing.
    #[doc(hidden)]
    pub fn differences(&self, server: &Self) -> Vec<Difference> {
        self.differences_within(BUDGET, Doubts::Ignored, server).differences
    }

    /// The budget is not limited, because a breaking change that is not found here could be released.
    fn all_differences(&self, new: &Self) -> Findings {
        self.differences_within(usize::MAX, Doubts::All, new)
    }

    fn differences_within(&self, budget: usize, doubts: Doubts, server: &Self) -> Findings {
        let mut found = Findings { budget, doubts, ..Findings::default() };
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
                None => {
                    let problem = found.worded("was removed", "is a method of the client, but not of the server");
                    found.add(&method.name, Effect::SomeCalls, format!("`{}` {problem}", method.name), None);
                }
            }
        }
        found.add_write_backs();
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
            let problem = found.worded(
                "is no longer idempotent, but existing clients may send a call twice",
                "is idempotent only for the client, which may send a call twice",
            );
            found.add(name, Effect::SomeCalls, format!("`{name}` {problem}"), None);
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
        // A client without an error type reports each error of a handler as such, and does not decode it.
        responses.found.has_changed |= old.infallible != other.infallible;
        if !old.infallible && !other.infallible {
            responses.types(&other.error, &old.error, &format!("{name} error"));
        }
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
    doubts: Doubts,
    new_fields: NewFields,
    /// Whether one version has a member or a name that the other lacks, even if that is compatible.
    has_changed: bool,
    /// The number of differences, including those beyond [`DIFFERENCES_MAX`].
    count: usize,
    /// The number of bytes and names that can still be processed. When the budget is used up, the comparison ends
    /// early.
    budget: usize,
    /// The pairs of types that were found to be compatible, and whether the
    /// server is the writer. They are not compared again, because the methods of a large service share most types.
    compatible: BTreeSet<(Pair, bool)>,
}

/// The uncertain changes that a comparison lists.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Doubts {
    /// Peers have no use for them.
    #[default]
    Ignored,
    /// The changes in which the descriptions differ.
    Visible,
    All,
}

impl Findings {
    fn into_uncertain(self) -> Vec<String> {
        let count = self.uncertain.len();
        with_remainder(self.uncertain.into_iter().take(DIFFERENCES_MAX).collect(), count)
    }

    /// Subtracts `cost` from the budget. Returns `false` if the budget is used up.
    fn spend(&mut self, cost: usize) -> bool {
        self.budget = self.budget.saturating_sub(cost);
        self.budget > 0
    }

    /// Chooses between the words for a change, and those for two peers, of which either may be the newer one.
    fn worded(&self, change: &'static str, between_peers: &'static str) -> &'static str {
        if self.doubts == Doubts::Ignored { between_peers } else { change }
    }

    /// Adds a difference. The client gets `summary`, or `description` if there is no summary. A summary is necessary if
    /// the description contains names that the client may not know.
    fn add(&mut self, method: &str, effect: Effect, description: String, summary: Option<String>) {
        // The length counts towards the budget, because a hostile peer can send long names.
        self.spend(description.len());
        self.count += 1;
        if self.differences.len() < DIFFERENCES_MAX {
            let method = printable(method);
            let description = printable(&description);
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

    /// Adds a change whose effect is unknown.
    fn doubts(&mut self, problem: impl FnOnce() -> String) {
        if self.found.doubts != Doubts::Ignored && self.found.uncertain.len() <= DIFFERENCES_MAX {
            self.found.uncertain.push(printable(&problem()));
        }
    }

    /// Adds a part of which at least one version hides the structure.
    fn undescribed<T: PartialEq>(&mut self, writer: &T, reader: &T, place: &str) {
        if self.found.doubts != Doubts::Visible || writer != reader {
            self.cannot_judge(place);
        }
    }

    /// Returns whether the new version describes a type that the old one leaves undescribed, as it does after the type
    /// has derived `JsonSchema`.
    fn is_revealed(&self, writer: &Type, reader: &Type) -> bool {
        let (old, new) = (self.known(writer, reader), self.known(reader, writer));
        let Type::Opaque { name, .. } = self.known(self.writer, self.reader).resolve(old) else { return false };
        let has_name = |other: &str| short_name(other).split('<').next() == name.split('<').next();
        let is_same_type =
            is_nameless(name) || matches!(new, Type::Named(other) | Type::Text(other) if has_name(other));
        is_same_type && !self.known(self.reader, self.writer).is_opaque(new)
    }

    /// Adds enums of which at least one hides variants. Equal ones can still contain a type that has changed.
    fn opaque_enums(&mut self, writer: &'a TypeDefinition, reader: &'a TypeDefinition, place: &str) {
        if self.found.doubts == Doubts::Visible && !self.known(reader, writer).is_opaque() {
            return;
        }
        if self.found.doubts != Doubts::Visible || writer != reader {
            return self.cannot_judge(place);
        }
        let count_before = self.found.count;
        for (written, read) in writer.data().into_iter().zip(reader.data()) {
            self.data(written, read, place);
        }
        if self.found.count > count_before {
            self.cannot_judge(place);
        }
    }

    fn cannot_judge(&mut self, place: &str) {
        self.doubts(|| format!("`{place}` is not described in both versions, so its changes cannot be judged"));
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
        self.meanings(writer, reader, place);
        if self.found.doubts == Doubts::Visible && self.is_revealed(writer, reader) {
            return;
        }
        if self.listed_integers(writer, reader, place) {
            return;
        }
        let declared = pair(writer, reader);
        let writer = self.resolved(self.writer, writer);
        let reader = self.resolved(self.reader, reader);
        // A newtype may contain itself in a list or in another container.
        let is_newtype = pair(writer, reader) != declared;
        if is_newtype && (writer.is_container() || reader.is_container()) && !self.is_new(pair(writer, reader)) {
            return;
        }
        match (writer, reader) {
            _ if writer.is_any_value() && reader.is_any_value() => {}
            (Type::Opaque { .. }, _) | (_, Type::Opaque { .. }) => self.undescribed(writer, reader, place),
            _ if is_mistake(self.writer, writer, self.reader, reader) => self.undescribed(writer, reader, place),
            _ if is_mistake(self.reader, reader, self.writer, writer) => self.undescribed(writer, reader, place),
            (Type::Optional(writer), Type::Optional(reader)) => {
                self.within_some_values(|values| values.types(writer, reader, place));
            }
            (Type::Optional(writer), reader) => {
                self.may_break(format!("`{place}` is required, but the sender may omit it"), None);
                self.within_some_values(|values| values.types(writer, reader, place));
            }
            (_, Type::Optional(_)) if self.writer.is_unit(writer) => {}
            _ if self.writer.is_unit(writer) && self.reader.is_unit(reader) => {}
            (writer, Type::Optional(reader)) => self.types(writer, reader, place),
            (Type::List(writer) | Type::Array(writer, _), Type::Set(reader)) => {
                // Earlier versions of rpcnet describe a set as a list.
                self.doubts(|| format!("`{place}`: the receiver has a set, which drops duplicates and the order"));
                self.within_some_values(|items| items.types(writer, reader, &format!("{place}[]")));
            }
            (
                Type::List(writer) | Type::Set(writer) | Type::Array(writer, _),
                Type::List(reader) | Type::Set(reader),
            ) => {
                self.within_some_values(|items| items.types(writer, reader, &format!("{place}[]")));
            }
            (Type::Array(writer, length), Type::Array(reader, expected)) if length == expected => {
                self.types(writer, reader, &format!("{place}[]"));
            }
            (Type::Map(writer_key, writer), Type::Map(reader_key, reader)) => self.within_some_values(|entries| {
                entries.types(writer_key, reader_key, &format!("{place} key"));
                entries.types(writer, reader, &format!("{place}[]"));
            }),
            (Type::Named(writer_name), Type::Named(reader_name)) => {
                self.found.has_changed |= writer_name != reader_name;
                let definitions = self.writer.definition(writer).zip(self.reader.definition(reader));
                if let Some((written, read)) = definitions
                    && self.is_new(pair(written, read))
                {
                    let aliases = self.writer.details(writer).map_or(&[][..], |details| &details.variant_aliases);
                    self.definitions(written, aliases, read, place);
                }
            }
            _ => match (elements(self.writer, writer), elements(self.reader, reader), reader) {
                // A tuple struct may contain itself.
                (Some(_), ..) if !is_newtype && !self.is_new(pair(writer, reader)) => {}
                (Some(written), Some(read), _) if written.len() == read.len() => self.elements(written, read, place),
                (Some(written), None, Type::List(item)) => self.elements(written, std::iter::repeat(&**item), place),
                _ => self.values(writer, reader, place),
            },
        }
    }

    /// `aliases` are the variants of the writer that it never writes.
    fn definitions(&mut self, writer: &'a TypeDefinition, aliases: &[String], reader: &'a TypeDefinition, place: &str) {
        match (writer, reader) {
            (TypeDefinition::Struct(writer), TypeDefinition::Struct(reader)) => self.data(writer, reader, place),
            (
                TypeDefinition::Enum { tagging, variants },
                TypeDefinition::Enum { tagging: expected, variants: known },
            ) if tagging == expected => self.within_some_values(|values| match tagging {
                _ if writer.is_opaque() || reader.is_opaque() => values.opaque_enums(writer, reader, place),
                EnumRepresentation::Untagged => values.untagged_variants(variants, known, place),
                _ => values.tagged_variants(variants, aliases, known, tagging, place),
            }),
            _ => self.may_break(format!("`{place}`: sender and receiver define the type differently"), None),
        }
    }

    fn data(&mut self, writer: &'a Fields, reader: &'a Fields, place: &str) {
        if !self.found.spend(place.len()) {
            return;
        }
        if let (Fields::Newtype(writer), Fields::Newtype(reader)) = (writer, reader) {
            return self.types(writer, reader, place);
        }
        // The new version may describe the fields that the old one hides.
        if self.found.doubts == Doubts::Visible && *self.known(writer, reader) == Fields::Opaque {
            return;
        }
        // A variant that contains a struct or a tuple has the same encoding as one with their fields.
        match (Inlined::of(self.writer, writer), Inlined::of(self.reader, reader)) {
            (Inlined::Opaque, _) | (_, Inlined::Opaque) => self.undescribed(writer, reader, place),
            (Inlined::Unit, Inlined::Unit) => {}
            (Inlined::Tuple(written), Inlined::Tuple(read)) if written.len() == read.len() => {
                self.elements(written, read, place);
            }
            (Inlined::Named(written), Inlined::Named(read)) => self.fields(written, read, place, false),
            _ => self.may_break(format!("`{place}`: sender and receiver define the type differently"), None),
        }
    }

    fn elements(&mut self, writer: Vec<&'a Type>, reader: impl IntoIterator<Item = &'a Type>, place: &str) {
        for (index, (writer, reader)) in writer.into_iter().zip(reader).enumerate() {
            self.types(writer, reader, &format!("{place}.{index}"));
        }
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

/// The fields of a struct or variant, or of the struct or tuple that is its only field.
enum Inlined<'a> {
    Unit,
    Tuple(Vec<&'a Type>),
    Named(&'a [Field]),
    Opaque,
    Other,
}

impl<'a> Inlined<'a> {
    fn of(service: &'a ServiceDescription, fields: &'a Fields) -> Self {
        match fields {
            Fields::Unit => Self::Unit,
            Fields::Tuple(types) => Self::Tuple(types.iter().collect()),
            Fields::Named(fields) => Self::Named(fields),
            Fields::Opaque => Self::Opaque,
            Fields::Newtype(ty) if service.is_opaque(ty) => Self::Opaque,
            Fields::Newtype(ty) => match service.resolved_definition(ty) {
                Some(TypeDefinition::Struct(Fields::Named(fields))) => Self::Named(fields),
                _ => elements(service, service.resolve(ty)).map_or(Self::Other, Self::Tuple),
            },
        }
    }
}

/// Returns the elements of a tuple, a tuple struct or an array, which all have the same encoding.
fn elements<'a>(service: &'a ServiceDescription, ty: &'a Type) -> Option<Vec<&'a Type>> {
    match (ty, service.definition(ty)) {
        (Type::Tuple(types), _) | (_, Some(TypeDefinition::Struct(Fields::Tuple(types)))) => {
            Some(types.iter().collect())
        }
        (Type::Array(item, length @ ..=TUPLE_LENGTH_MAX), _) => Some(vec![item; *length]),
        _ => None,
    }
}

/// The length of the longest array that is compared with a tuple. serde supports no longer one.
const TUPLE_LENGTH_MAX: usize = 32;

impl Type {
    fn is_container(&self) -> bool {
        !matches!(
            self,
            Self::Primitive(_)
                | Self::Binary
                | Self::TensorOf(_)
                | Self::Text(_)
                | Self::Named(_)
                | Self::Opaque { .. }
        )
    }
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
