//! Describes types by observing their `Deserialize` implementations.

use std::{
    any::type_name,
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use serde::de::DeserializeOwned;

use super::{
    integers,
    probe::{Found, Offer, Outcome, Probe, Search, Shape, Step, Stop, UNKNOWN},
    sample::Samples,
    source::Source,
    table::{Identity, TypeTable},
};
use crate::{
    EnumRepresentation, Field, Fields, OTHER_VARIANTS, Primitive, Type, TypeDefinition, Variant,
    names::{is_set, short_name},
    tensors, texts,
    warnings::UNREACHED,
};

/// The length up to which any path is followed. This limits recursive types with `#[serde(transparent)]`, which cannot
/// be recognized, because serde does not report their names.
const DEPTH_MAX: usize = 64;

/// A longer path is followed through this many structs and enums, which bounds the stack.
const CHAIN_MAX: usize = 128;

/// The steps of a longer path that may lie between two of its structs or enums.
const UNNAMED_STEPS_MAX: usize = 8;

/// Describes `T`, and adds the structs and enums that it contains to `table`.
pub(super) fn describe<T: DeserializeOwned>(table: &mut TypeTable) -> Type {
    describe_with(table, &|search| T::deserialize(Source::Probe(Probe::new(search, type_name::<T>()))).err())
}

fn describe_with(table: &mut TypeTable, deserialize: &dyn Fn(&Search<'_>) -> Option<Stop>) -> Type {
    let samples = Samples::default();
    Walk { table, deserialize, samples: &samples, path: Vec::new(), open: Vec::new() }.describe()
}

/// Describes the parts of one type, starting with the outermost one.
struct Walk<'a> {
    table: &'a mut TypeTable,
    deserialize: &'a dyn Fn(&Search<'_>) -> Option<Stop>,
    samples: &'a Samples,
    path: Vec<Step>,
    /// The length of the path at each struct or enum that is being defined.
    open: Vec<usize>,
}

impl Walk<'_> {
    /// Describes the type at the position `self.path` inside the outermost type.
    fn describe(&mut self) -> Type {
        let found = match self.find() {
            Ok(found) => found,
            Err(reason) => return Type::Opaque { name: UNREACHED.into(), reason },
        };
        if let Shape::Struct(name, _) = found.shape
            && let Some(element) = tensors::element(name)
        {
            return Type::TensorOf(element);
        }
        match found.shape {
            Shape::Primitive(primitive) => self.primitive(&found, primitive),
            Shape::Text if is_string(found.type_name) => Type::Primitive(Primitive::Str),
            Shape::Text => self.known_text(&found).unwrap_or_else(|| texts::unknown(&short_name(found.type_name))),
            Shape::Bytes => Type::Binary,
            Shape::Option => Type::Optional(self.boxed(Step::Some)),
            Shape::List if is_set(found.type_name) => Type::Set(self.boxed(Step::Item)),
            Shape::List => Type::List(self.boxed(Step::Item)),
            Shape::Map if self.is_struct_with_flatten(&found) => opaque(&found, "it uses `#[serde(flatten)]`"),
            Shape::Map => Type::Map(self.boxed(Step::Key), self.boxed(Step::Value)),
            Shape::Tuple(length) if found.type_name.starts_with('[') => {
                Type::Array(self.boxed(Step::Element(0)), length)
            }
            Shape::Tuple(length) => Type::Tuple(self.elements(length)),
            Shape::Any if is_tag_with_buffer(found.type_name) => {
                let place = short_name(found.place);
                let declared = found.expected.strip_prefix("internally tagged enum ");
                let name = declared.or_else(|| place.split('<').next()).unwrap_or_default();
                self.named(Identity { value: found.place, visitor: found.visitor }, name, Self::internally_tagged)
            }
            Shape::Any if found.expected == "any value" => opaque(&found, "it may be an untagged enum"),
            Shape::Any => {
                self.known_text(&found).unwrap_or_else(|| opaque(&found, &format!("it accepts {}", found.expected)))
            }
            Shape::Unit(name) => self.named_struct(&found, name, |_| Fields::Unit),
            Shape::Newtype(name) => self.named_struct(&found, name, |walk| Fields::Newtype(walk.part(Step::Newtype))),
            Shape::TupleStruct(name, length) => {
                self.named_struct(&found, name, |walk| Fields::Tuple(walk.elements(length)))
            }
            Shape::Struct(name, [tag, content]) if self.is_identifier(Step::Field(tag)) => {
                self.named(identity(&found), name, |walk| walk.adjacently_tagged(found.type_name, tag, content))
            }
            Shape::Struct(name, fields) => self.named_struct(&found, name, |walk| Fields::Named(walk.fields(fields))),
            Shape::Enum(name, variants) => self.named(identity(&found), name, |walk| {
                let mut variants: Vec<_> = variants.iter().map(|name| walk.variant(name)).collect();
                variants.extend(walk.other_variants(Step::Variant(UNKNOWN)));
                TypeDefinition::Enum { tagging: EnumRepresentation::External, variants }
            }),
            Shape::UnitVariant | Shape::NewtypeVariant | Shape::TupleVariant(_) | Shape::StructVariant(_) => {
                opaque(&found, "it is the data of an enum's variant")
            }
        }
    }

    /// Describes a primitive type, or an enum that is encoded as an integer.
    fn primitive(&mut self, found: &Found, primitive: Primitive) -> Type {
        let ty = Type::Primitive(primitive);
        if primitive.integer().is_none() || found.place == found.type_name {
            return ty;
        }
        let listed = |number| integers::expected_instead_of(number, &self.search(Some(Offer::Integer(number))).stop?);
        let Some(values) = integers::UNLIKELY.into_iter().find_map(listed) else { return ty };
        let identity = Identity { value: found.place, visitor: found.visitor };
        let named = self.named(identity, "", |_| TypeDefinition::Struct(Fields::Newtype(ty)));
        for name in named.names() {
            self.table.details_of(name).values.clone_from(&values);
        }
        named
    }

    /// Describes a type of a known crate, if it accepts a text in one of its known formats.
    fn known_text(&self, found: &Found) -> Option<Type> {
        let name = short_name(found.type_name);
        let mut formats = texts::formats(found.type_name, &name);
        let known = formats.find(|known| self.refusal(Offer::Text(known.sample)).is_none())?;
        if short_name(found.place) == "DateTime<Utc>" {
            return Some(Type::Text(format!("{name}{}", texts::IN_UTC)));
        }
        let reads_numbers = known.is_decimal() && found.shape == Shape::Any;
        Some(if reads_numbers { Type::Text(format!("{name}{}", texts::OR_NUMBER)) } else { known.ty(&name) })
    }

    fn is_struct_with_flatten(&mut self, found: &Found) -> bool {
        found.expected.starts_with("struct ") || self.is_identifier(Step::Key)
    }

    /// Returns whether a part is the name of a field or variant, for which serde derives a type of its own.
    fn is_identifier(&mut self, step: Step) -> bool {
        self.within(step, |walk| walk.find()).is_ok_and(|found| is_identifier(found.type_name))
    }

    /// Describes a part of the type at the end of the path.
    fn part(&mut self, step: Step) -> Type {
        self.within(step, Self::describe)
    }

    fn boxed(&mut self, step: Step) -> Box<Type> {
        Box::new(self.part(step))
    }

    fn elements(&mut self, length: usize) -> Vec<Type> {
        (0..length).map(|index| self.part(Step::Element(index))).collect()
    }

    fn within<T>(&mut self, step: Step, describe: impl FnOnce(&mut Self) -> T) -> T {
        self.path.push(step);
        let described = describe(self);
        self.path.pop();
        described
    }

    /// Returns the type with this name, and defines it if it is new.
    fn named(
        &mut self,
        identity: Identity,
        serde_name: &str,
        define: impl FnOnce(&mut Self) -> TypeDefinition,
    ) -> Type {
        if let Some(name) = self.table.name_of(identity) {
            return Type::Named(name.clone());
        }
        // The type is named before it is defined, because it may contain itself.
        let name = self.table.add_name(identity, serde_name);
        self.open.push(self.path.len());
        let definition = define(self);
        self.open.pop();
        self.table.define(&name, definition);
        Type::Named(name)
    }

    fn named_struct(&mut self, found: &Found, serde_name: &str, fields: impl FnOnce(&mut Self) -> Fields) -> Type {
        self.named(identity(found), serde_name, |walk| TypeDefinition::Struct(fields(walk)))
    }

    /// Describes the fields of the struct, or of the variant, at the end of the path.
    fn fields(&mut self, names: &[&'static str]) -> Vec<Field> {
        let mut aliases: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut main_names = Vec::new();
        for &name in names {
            match self.owner(name) {
                owner if owner == name => main_names.push(name),
                owner => aliases.entry(owner).or_default().push(name.to_owned()),
            }
        }
        let (required, is_complete) = self.required(&main_names);
        let denies_unknown = self.fill(&[UNKNOWN]) == Some(Stop::UnknownField);
        let field = |name: &&'static str| {
            let aliases = aliases.get(*name).cloned().unwrap_or_default();
            let ty = self.part(Step::Field(name));
            let is_required = required.contains(name);
            // An `Option` is required if it has `with` or `deserialize_with`.
            let optional = !is_required && (is_complete || matches!(ty, Type::Optional(_)));
            let uncertain = !optional && !is_required;
            Field { optional, uncertain, aliases, denies_unknown, ..Field::new(name, ty) }
        };
        main_names.iter().map(field).collect()
    }

    /// Returns the main name of the field whose name or alias is `name`. To find it, passes the field twice: serde's
    /// error about the duplicate contains the main name.
    fn owner(&self, name: &'static str) -> &'static str {
        match self.fill(&[name, name]) {
            // If the same error occurs when the field is passed once, it is about a struct inside the field.
            Some(Stop::DuplicateField(owner))
                if owner == name || self.fill(&[name]) != Some(Stop::DuplicateField(owner)) =>
            {
                owner
            }
            _ => name,
        }
    }

    /// Returns the required fields, and whether these are all. To find them, creates the struct repeatedly, because
    /// serde reports only one missing field at a time.
    fn required(&self, names: &[&'static str]) -> (BTreeSet<&'static str>, bool) {
        let mut given = Vec::new();
        loop {
            match self.fill(&given) {
                None => return (given.into_iter().collect(), true),
                Some(Stop::MissingField(name)) if names.contains(&name) && !given.contains(&name) => given.push(name),
                // No value can be created, so it is unknown which other fields are required.
                Some(stop) => {
                    // If a field is still missing after it was given, a struct inside another field lacks it.
                    if given.last().is_some_and(|last| stop == Stop::MissingField(last)) {
                        given.pop();
                    }
                    return (given.into_iter().collect(), false);
                }
            }
        }
    }

    fn variant(&mut self, name: &'static str) -> Variant {
        let fields = self.within(Step::Variant(name), |walk| match walk.find().map(|found| found.shape) {
            Ok(Shape::UnitVariant) => Fields::Unit,
            Ok(Shape::NewtypeVariant) => Fields::Newtype(walk.part(Step::Newtype)),
            Ok(Shape::TupleVariant(length)) => Fields::Tuple(walk.elements(length)),
            Ok(Shape::StructVariant(fields)) => Fields::Named(walk.fields(fields)),
            _ => Fields::Opaque,
        });
        Variant::new(name, fields)
    }

    /// Returns a variant that stands for all unknown names, if the enum has a variant with `#[serde(other)]`. `step`
    /// must select a variant with an unknown name, which only such an enum accepts.
    fn other_variants(&mut self, step: Step) -> Option<Variant> {
        let is_decoded = self.within(step, |walk| walk.find()).is_ok();
        is_decoded.then(|| Variant::new(OTHER_VARIANTS, Fields::Unit))
    }

    fn internally_tagged(&mut self) -> TypeDefinition {
        let Some(Stop::MissingField(tag)) = self.fill(&[]) else { return TypeDefinition::Struct(Fields::Opaque) };
        let names = match self.refusal(Offer::Tag(tag)) {
            Some(Stop::UnknownVariant(names)) => names,
            // A variant with `#[serde(other)]` accepts all names.
            _ => &[OTHER_VARIANTS],
        };
        let variants = names.iter().map(|name| Variant::new(name, Fields::Opaque));
        TypeDefinition::Enum { tagging: EnumRepresentation::Internal(tag.to_owned()), variants: variants.collect() }
    }

    fn adjacently_tagged(
        &mut self,
        type_name: &'static str,
        tag: &'static str,
        content: &'static str,
    ) -> TypeDefinition {
        let names = match self.within(Step::Field(tag), |walk| walk.find()) {
            Ok(Found { shape: Shape::Enum(_, names), .. }) => names,
            _ => &[],
        };
        let variants = names.iter().map(|variant| {
            let fields = self.within(Step::Content { tag, content, variant }, |walk| match walk.find() {
                Ok(Found { shape: Shape::Any, type_name: "()", .. }) => Fields::Unit,
                Ok(Found { shape: Shape::Any, type_name: own, .. }) if own == type_name => Fields::Opaque,
                Ok(Found { shape: Shape::Tuple(length), type_name: own, .. }) if own == type_name => {
                    Fields::Tuple(walk.elements(length))
                }
                Ok(_) => Fields::Newtype(walk.describe()),
                Err(_) => Fields::Opaque,
            });
            Variant::new(variant, fields)
        });
        let mut variants: Vec<_> = variants.collect();
        variants.extend(self.other_variants(Step::Content { tag, content, variant: UNKNOWN }));
        TypeDefinition::Enum { tagging: EnumRepresentation::Adjacent(tag.to_owned(), content.to_owned()), variants }
    }

    /// Returns the type at the end of the path, or the reason why it can't be found.
    fn find(&self) -> Result<Found, String> {
        let unnamed_steps = self.path.len() - self.open.last().unwrap_or(&0);
        if self.path.len() > DEPTH_MAX && (unnamed_steps > UNNAMED_STEPS_MAX || self.open.len() > CHAIN_MAX) {
            return Err("it is nested too deeply".into());
        }
        let search = self.search(None);
        search.found.ok_or_else(|| match search.stop {
            Some(stop) => format!("it can't be reached: {stop}"),
            None => "its `Deserialize` implementation reads no value".to_owned(),
        })
    }

    /// Tries to create the struct at the end of the path from these fields. Returns the error, if any.
    fn fill(&self, names: &[&'static str]) -> Option<Stop> {
        self.refusal(Offer::Fields(names))
    }

    /// Returns the error with which the type at the end of the path refuses a value, if any.
    fn refusal(&self, offer: Offer<'_>) -> Option<Stop> {
        let search = self.search(Some(offer));
        search.rejected.or_else(|| search.stop.filter(|stop| *stop != Stop::Found))
    }

    fn search(&self, offer: Option<Offer<'_>>) -> Outcome {
        self.samples.retry(|| {
            let search = Search { path: &self.path, offer, samples: self.samples, outcome: RefCell::default() };
            let stop = (self.deserialize)(&search);
            Outcome { stop, ..search.outcome.into_inner() }
        })
    }
}

/// The name of the type that serde derives for the names of fields and variants. Unlike its messages, it does not
/// change with `#[serde(expecting)]`.
const IDENTIFIER: &str = "__Field";

fn is_identifier(type_name: &str) -> bool {
    type_name.trim_end_matches("<'_>").rsplit("::").next() == Some(IDENTIFIER)
}

/// Returns whether a visitor creates the tag of an internally tagged enum, and a buffer with its other entries.
fn is_tag_with_buffer(type_name: &str) -> bool {
    type_name.starts_with('(') && type_name.contains(&format!("::{IDENTIFIER}, "))
}

fn identity(found: &Found) -> Identity {
    Identity { value: found.type_name, visitor: found.visitor }
}

fn is_string(type_name: &str) -> bool {
    matches!(type_name, "alloc::string::String" | "&str")
}

fn opaque(found: &Found, reason: &str) -> Type {
    Type::Opaque { name: short_name(found.place), reason: reason.to_owned() }
}
