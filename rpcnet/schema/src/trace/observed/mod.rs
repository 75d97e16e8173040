//! Completes a description by observing `Serialize` implementations.
//!
//! For each struct and variant, values are created from the description (`given`), decoded as the real type (`place`),
//! and serialized again (`written`). The result shows which fields are left out or renamed (`subject`), and the exact
//! types of the parts that were derived from a JSON Schema (`refine`), because serde uses no buffer when it serializes.
//! Parts whose values do not survive this trip become opaque (`check`). Fields and variants that are only
//! written or only read are listed (`losses`), and so are texts that are written as a placeholder (`masks`).
//!
//! If no value of a type can be created, for example because it validates a text, all its optional fields are taken to
//! be omitted, and to tell a missing value from `None`.

mod check;
mod given;
mod losses;
mod masks;
mod place;
mod refine;
mod subject;
mod unchecked;
mod written;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    mem,
    ops::{Deref, DerefMut},
};

pub use self::{
    given::Given,
    written::{WriteError, Written},
};
use self::{
    given::{ATTEMPTS, Builder, DEPTH_MAX, Style},
    place::{Place, is_later_untagged},
    subject::Subject,
};
use super::{
    loss::{Loss, Owner},
    probe::UNKNOWN,
};
use crate::{
    Definitions, EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, ServiceDescription, Type,
    TypeDefinition, TypeDetails, Variant, names::unused,
};

/// Decodes a value as a certain type, and returns what the result writes. `None` if the type refuses the value.
pub type RoundTrip = fn(&Given) -> Option<Result<Written, WriteError>>;

/// The structs and enums of a service while they are observed.
struct Types {
    definitions: Definitions,
    details: BTreeMap<String, TypeDetails>,
}

impl Deref for Types {
    type Target = Definitions;

    fn deref(&self) -> &Definitions {
        &self.definitions
    }
}

impl DerefMut for Types {
    fn deref_mut(&mut self) -> &mut Definitions {
        &mut self.definitions
    }
}

/// Completes `service`, of which `traced` is the part that tracing has found. `round_trips` has an entry for each of
/// its [roots](ServiceDescription::roots). Returns the parts that cannot cross a call.
pub(super) fn complete(
    service: &mut ServiceDescription,
    traced: &ServiceDescription,
    round_trips: &[RoundTrip],
) -> Vec<Loss> {
    let mut losses = Vec::new();
    let mut types = Types { definitions: mem::take(&mut service.types), details: mem::take(&mut service.type_details) };
    let roots = service.roots_mut().zip(traced.roots()).zip(traced.methods.iter().flat_map(root_names));
    for (((ty, traced), (name, owner)), &round_trip) in roots.zip(round_trips) {
        let place = Place { root: ty, round_trip, path: Vec::new() };
        let write = |attempt| place.write(&types, attempt, Builder::new(&types, attempt).value(ty, Style::FILLED)?);
        let Some(written) = (0..ATTEMPTS).find_map(write) else { continue };
        if masks::is_masked(ty, &written, &types) {
            losses.push(masks::loss(owner, name.clone()));
        }
        if ty != traced {
            refine::refine(ty, &written, &types);
        }
        if let Some(corrected) = check::corrected(ty, &written, &types, &name) {
            *ty = corrected;
        }
    }
    let places =
        service.roots().zip(round_trips).map(|(root, &round_trip)| Place { root, round_trip, path: Vec::new() });
    let mut places: VecDeque<_> = places.collect();
    let mut observer = Observer {
        types: &mut types,
        traced: &traced.types,
        observed: BTreeSet::new(),
        corrections: Vec::new(),
        losses,
    };
    // A type is observed before its parts, because finding a part needs the name with which it is written.
    while let Some(place) = places.pop_front() {
        if place.path.len() < DEPTH_MAX {
            places.extend(observer.visit(&place));
        }
    }
    observer.list_unobserved();
    observer.assume_omitted();
    let losses = mem::take(&mut observer.losses);
    observer.apply_corrections();
    service.types = types.definitions;
    service.type_details = types.details;
    losses
}

/// Returns the name and the owner of each of the method's [parts](MethodDescription::parts).
fn root_names(method: &MethodDescription) -> impl Iterator<Item = (String, Owner)> {
    let owners = method.request_parts().map(|_| Owner::Request).chain([Owner::Response, Owner::Response]);
    method.part_names().zip(owners)
}

/// The result of checking a struct or variant. It is applied last, because no value of an opaque part can be created.
struct Correction {
    name: String,
    /// The index of the variant.
    index: usize,
    /// The index and the new type of each part that did not fit.
    misfits: Vec<(usize, Type)>,
    missing: Vec<Field>,
}

struct Observer<'a> {
    types: &'a mut Types,
    traced: &'a Definitions,
    /// The structs and variants of which a value was written: the name of the type, and the index of the variant.
    observed: BTreeSet<(String, usize)>,
    corrections: Vec<Correction>,
    losses: Vec<Loss>,
}

impl<'a> Observer<'a> {
    fn traced_data(&self, name: &str, index: usize) -> Option<&'a Fields> {
        self.traced.get(name)?.data_at(index)
    }

    /// Observes the type at a place, and returns the places of the parts that have yet to be observed.
    fn visit<'p>(&mut self, place: &Place<'p>) -> Vec<Place<'p>> {
        let name = match place.ty(self.types).map(Type::without_options) {
            Some(Type::Named(name)) => name.clone(),
            container => return place.parts(0, container.map_or(0, |container| container.parts().len())),
        };
        let mut parts = Vec::new();
        let count_before = self.observed.len();
        for index in 0..self.types.get(&name).map_or(0, |definition| definition.data().len()) {
            if !self.observed.contains(&(name.clone(), index))
                && let Some(count) = self.observe(place, &name, index)
            {
                self.observed.insert((name.clone(), index));
                let misfits = self.check(place, &name, index).unwrap_or_default();
                self.list_refused(place, &name, index, &misfits);
                self.list_lost_parts(place, &name, index);
                let places = place.parts(index, count).into_iter().enumerate();
                parts.extend(places.filter(|(part, _)| !misfits.contains(part)).map(|(_, place)| place));
            }
        }
        if self.observed.len() > count_before {
            self.observe_other_names(place, &name);
        }
        self.list_unwritable_variants(place, &name);
        parts
    }

    /// Observes a struct or variant, and returns the number of its fields. `None` if no value is accepted.
    fn observe(&mut self, place: &Place<'_>, name: &str, index: usize) -> Option<usize> {
        let mut has_changed = self.correct(place, name, index)?;
        // A corrected description yields better values, which can reveal more.
        for _ in 1..PASSES_MAX {
            has_changed = has_changed && self.correct(place, name, index) == Some(true);
        }
        Some(self.types.get(name)?.data_at(index)?.parts().len())
    }

    /// Checks a struct or variant that was observed, and returns the indices of the parts that do not fit.
    fn check(&mut self, place: &Place<'_>, name: &str, index: usize) -> Option<Vec<usize>> {
        let definition = self.types.get(name)?;
        if !place.is_clear(self.types) || is_later_untagged(definition, index) {
            return None;
        }
        let (variant, variants) = variant_of(definition, index)?;
        let subject = Subject::new(place, self.types, variant, definition.data_at(index)?)?;
        let owner = owner_name(name, variant);
        let traced = self.traced_data(name, index);
        let is_derived = traced.is_none_or(|fields| *fields == Fields::Opaque);
        let undescribed = subject.undescribed(&owner, is_derived);
        let misfits = subject.misfits(&owner);
        let tag = subject.tag.as_ref().and_then(Written::name);
        let is_other_variant = |own: &str| tag != Some(own) && variants.iter().any(|one| Some(&*one.name) == tag);
        let alias = variant.map(|(_, own)| own).filter(|own| *own != OTHER_VARIANTS && is_other_variant(own));
        let alias = alias.map(str::to_owned);

        if alias.is_some() || !undescribed.written_only.is_empty() {
            let details = self.types.details.entry(name.to_owned()).or_default();
            details.variant_aliases.extend(alias);
            details.written_only.extend(undescribed.written_only);
        }
        let parts = misfits.iter().map(|(part, _)| *part).collect();
        self.corrections.push(Correction { name: name.to_owned(), index, misfits, missing: undescribed.fields });
        Some(parts)
    }

    fn apply_corrections(self) {
        let changes = self.corrections.into_iter().filter(|one| !one.misfits.is_empty() || !one.missing.is_empty());
        for Correction { name, index, misfits, missing } in changes {
            let data = self.types.get_mut(&name).and_then(|definition| definition.data_mut().into_iter().nth(index));
            let Some(fields) = data else { continue };
            for (part, corrected) in misfits {
                if let Some(ty) = fields.parts_mut().into_iter().nth(part) {
                    *ty = corrected;
                }
            }
            if !missing.is_empty() {
                *fields = Fields::Named([fields.named(), &missing].concat());
            }
        }
    }

    /// Corrects a struct or variant, and returns whether its fields have changed. `None` if no value is accepted.
    fn correct(&mut self, place: &Place<'_>, name: &str, index: usize) -> Option<bool> {
        let definition = self.types.get(name)?;
        let (variant, variants) = variant_of(definition, index)?;
        let original = definition.data_at(index)?;
        let subject = Subject::new(place, self.types, variant, original)?;
        let traced = self.traced_data(name, index);
        // The tag of an adjacently tagged enum is written as a variant, and that of an internally tagged one as text.
        if let (None, Some((EnumRepresentation::Internal(_), _))) = (traced, variant)
            && let Some(Written::Variant(_)) = subject.tag
        {
            self.types.get_mut(name)?.make_adjacently_tagged();
            return Some(true);
        }
        // An alias is written with the name of another variant.
        let tag =
            subject.tag.as_ref().and_then(Written::name).filter(|tag| variants.iter().all(|one| one.name != *tag));
        let written_as = tag.filter(|_| variant.is_some_and(|(_, name)| name != OTHER_VARIANTS)).map(str::to_owned);

        let mut fields = original.clone();
        subject.observe_names(fields.named_mut());
        subject.refine(&mut fields, &derived_parts(original, traced));
        let traced_parts = traced.map(Fields::parts).unwrap_or_default();
        let mut group = None;
        if let (Fields::Named(fields), []) = (&mut fields, &*traced_parts) {
            subject.sort(fields);
            group = subject.take_group(fields);
        }

        let has_changed = fields != *original;
        if let Some(members) = group {
            self.add_group(name, members, &mut fields);
        }
        match self.types.get_mut(name)? {
            TypeDefinition::Struct(own) => *own = fields,
            TypeDefinition::Enum { variants, .. } => {
                let variant = variants.get_mut(index)?;
                variant.fields = fields;
                variant.written_as = written_as;
            }
        }
        Some(has_changed)
    }

    /// Marks the fields that may have `skip_serializing_if` in the structs and variants that could not be observed.
    fn assume_omitted(&mut self) {
        for (name, definition) in self.types.iter_mut() {
            let data = definition.data_mut().into_iter().enumerate();
            let unobserved = data.filter(|(index, _)| !self.observed.contains(&(name.clone(), *index)));
            for field in unobserved.flat_map(|(_, fields)| fields.named_mut()) {
                field.omitted |= !field.flattened && (field.optional || field.uncertain);
                field.distinguishes_null = field.omitted && field.optional && matches!(field.ty, Type::Optional(_));
            }
        }
    }

    /// Defines a struct with the fields `members`, and adds an `Option` of it to the `fields` of `owner`.
    fn add_group(&mut self, owner: &str, members: Vec<Field>, fields: &mut Fields) {
        let name = unused(&format!("{owner}Group"), |name| self.types.contains_key(name));
        self.types.insert(name.clone(), TypeDefinition::Struct(Fields::Named(members)));
        if let Fields::Named(fields) = fields {
            let field = Field::flattened("group", Type::Optional(Box::new(Type::Named(name))), fields);
            fields.push(field);
        }
    }

    /// Finds the names that an enum accepts although its JSON Schema lacks them: aliases, and all unknown names.
    fn observe_other_names(&mut self, place: &Place<'_>, name: &str) {
        let Some(TypeDefinition::Enum { tagging, variants }) = self.types.get(name) else { return };
        let is_read_as = |name: &str, variant: &Variant| {
            let tag = Subject::new(place, self.types, Some((tagging, name)), &variant.fields).and_then(|one| one.tag);
            tag.is_some_and(|tag| tag.name() == Some(variant.written_as.as_ref().unwrap_or(&variant.name)))
        };
        let mut completed = variants.clone();
        for alias in completed.iter_mut().filter(|variant| variant.fields == Fields::Opaque) {
            // Without a schema, all variants with fields are opaque.
            let mut known = variants.iter().filter(|variant| variant.fields != Fields::Opaque);
            if let Some(variant) = known.find(|variant| is_read_as(&alias.name, variant)) {
                alias.fields = variant.fields.clone();
            }
        }
        let accepts_unknown = || {
            let tag = Subject::new(place, self.types, Some((tagging, UNKNOWN)), &Fields::Unit).and_then(|one| one.tag);
            tag.is_some_and(|tag| tag.name().is_some_and(|name| name != UNKNOWN))
        };
        if !self.traced.contains_key(name) && variants.iter().all(|one| one.name != OTHER_VARIANTS) && accepts_unknown()
        {
            completed.push(Variant::new(OTHER_VARIANTS, Fields::Unit));
        }
        if let Some(TypeDefinition::Enum { variants, .. }) = self.types.get_mut(name) {
            *variants = completed;
        }
    }
}

/// The representation of an enum and the name of one of its variants, or `None` for a struct.
type Tag<'a> = Option<(&'a EnumRepresentation, &'a str)>;

/// Returns the tag for an index of [`TypeDefinition::data`], and all variants.
fn variant_of(definition: &TypeDefinition, index: usize) -> Option<(Tag<'_>, &[Variant])> {
    Some(match definition {
        TypeDefinition::Struct(_) => (None, &[]),
        TypeDefinition::Enum { tagging, variants } => (Some((tagging, &variants.get(index)?.name)), variants),
    })
}

/// Returns the name of a struct or variant in messages.
fn owner_name(name: &str, variant: Tag<'_>) -> String {
    variant.map_or_else(|| name.to_owned(), |(_, variant)| format!("{name}.{variant}"))
}

/// Returns the indices of the parts that were taken from a JSON Schema.
fn derived_parts(fields: &Fields, traced: Option<&Fields>) -> Vec<usize> {
    let traced = traced.map(Fields::parts).unwrap_or_default();
    let parts = fields.parts().into_iter().enumerate();
    parts.filter(|(index, ty)| traced.get(*index) != Some(ty)).map(|(index, _)| index).collect()
}

/// The maximum number of times that a struct or variant is corrected.
const PASSES_MAX: usize = 8;
