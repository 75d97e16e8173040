//! Completes a description by observing `Serialize` implementations.
//!
//! For each struct and variant, values are created from the description (`given`), decoded as the real type (`place`),
//! and serialized again (`written`). The result shows which fields are left out or renamed (`subject`), and the exact
//! types of the parts that were derived from a JSON Schema (`refine`), because serde uses no buffer when it serializes.
//!
//! If no value of a type can be created, for example because it validates a text, all its optional fields are taken to
//! be omitted.

mod given;
mod place;
mod refine;
mod subject;
mod written;

use std::{
    collections::{BTreeSet, VecDeque},
    panic,
};

use self::{
    given::{ATTEMPTS, Builder, DEPTH_MAX, Style},
    place::Place,
    subject::Subject,
    written::Written,
};
use super::{
    description::{
        Definitions, EnumRepresentation, Field, Fields, OTHER_VARIANTS, ServiceDescription, Type, TypeDefinition,
        Variant,
    },
    names::unused,
    types::UNKNOWN,
};
use crate::codec::{self, Payload};

/// Decodes a message as a certain type, and returns what the value writes.
pub(crate) type RoundTrip = fn(&[u8]) -> Option<Written>;

/// The [`RoundTrip`] of `T`.
pub(crate) fn round_trip<T: Payload>(message: &[u8]) -> Option<Written> {
    // The values are unusual, so the type may panic.
    panic::catch_unwind(|| Written::of(&codec::decode::<T>(message).ok()?).ok()).ok()?
}

/// Completes `service`, of which `traced` is the part that tracing has found. `round_trips` has an entry for each of
/// its [roots](ServiceDescription::roots).
pub(super) fn complete(service: &mut ServiceDescription, traced: &ServiceDescription, round_trips: &[RoundTrip]) {
    let mut types = std::mem::take(&mut service.types);
    for ((ty, traced), &round_trip) in service.roots_mut().zip(traced.roots()).zip(round_trips) {
        let place = Place { root: ty, round_trip, path: Vec::new() };
        let write = |attempt| place.write(&types, attempt, Builder::new(&types, attempt).value(ty, Style::FILLED)?);
        if let Some(written) = (0..ATTEMPTS).filter(|_| ty != traced).find_map(write) {
            refine::refine(ty, &written, &types);
        }
    }
    let places =
        service.roots().zip(round_trips).map(|(root, &round_trip)| Place { root, round_trip, path: Vec::new() });
    let mut places: VecDeque<_> = places.collect();
    let mut observer = Observer { types: &mut types, traced: &traced.types, observed: BTreeSet::new() };
    // A type is observed before its parts, because finding a part needs the name with which it is written.
    while let Some(place) = places.pop_front() {
        if place.path.len() < DEPTH_MAX {
            places.extend(observer.visit(&place));
        }
    }
    observer.assume_omitted();
    service.types = types;
}

struct Observer<'a> {
    types: &'a mut Definitions,
    traced: &'a Definitions,
    /// The structs and variants of which a value was written: the name of the type, and the index of the variant.
    observed: BTreeSet<(String, usize)>,
}

impl Observer<'_> {
    /// Observes the type at a place, and returns the places of the parts that have yet to be observed.
    fn visit<'p>(&mut self, place: &Place<'p>) -> Vec<Place<'p>> {
        let name = match place.ty(self.types).map(Type::without_options) {
            Some(Type::Named(name)) => name.clone(),
            container => return place.parts(0, container.map_or(0, |container| container.parts().len())),
        };
        let (mut parts, count_before) = (Vec::new(), self.observed.len());
        for index in 0..self.types.get(&name).map_or(0, |definition| definition.data().len()) {
            if !self.observed.contains(&(name.clone(), index))
                && let Some(count) = self.observe(place, &name, index)
            {
                self.observed.insert((name.clone(), index));
                parts.extend(place.parts(index, count));
            }
        }
        if self.observed.len() > count_before {
            self.observe_other_names(place, &name);
        }
        parts
    }

    /// Observes a struct or variant, and returns the number of its fields. `None` if no value is accepted.
    fn observe(&mut self, place: &Place<'_>, name: &str, index: usize) -> Option<usize> {
        let mut has_changed = self.correct(place, name, index)?;
        // A corrected description yields better values, which can reveal more.
        for _ in 1..PASSES_MAX {
            has_changed = has_changed && self.correct(place, name, index) == Some(true);
        }
        Some(self.types.get(name)?.data().get(index)?.parts().len())
    }

    /// Corrects a struct or variant, and returns whether its fields have changed. `None` if no value is accepted.
    fn correct(&mut self, place: &Place<'_>, name: &str, index: usize) -> Option<bool> {
        let definition = self.types.get(name)?;
        let (variant, variants) = match definition {
            TypeDefinition::Struct(_) => (None, &[][..]),
            TypeDefinition::Enum { tagging, variants } => (Some((tagging, &*variants.get(index)?.name)), &**variants),
        };
        let original = *definition.data().get(index)?;
        let subject = Subject::new(place, self.types, variant, original)?;
        let traced = self.traced.get(name).and_then(|traced| traced.data().get(index).copied());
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
        let traced_parts = traced.map(Fields::parts).unwrap_or_default();
        for (part, ty) in original.parts().into_iter().enumerate() {
            if traced_parts.get(part) != Some(&ty) {
                subject.refine(&mut fields, part);
            }
        }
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
                (variant.fields, variant.written_as) = (fields, written_as);
            }
        }
        Some(has_changed)
    }

    /// Marks the fields that may have `skip_serializing_if` in the structs and variants that could not be observed.
    fn assume_omitted(self) {
        for (name, definition) in self.types {
            let data = definition.data_mut().into_iter().enumerate();
            let unobserved = data.filter(|(index, _)| !self.observed.contains(&(name.clone(), *index)));
            for field in unobserved.flat_map(|(_, fields)| fields.named_mut()) {
                field.omitted |= !field.flattened && (field.optional || field.uncertain);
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

/// The maximum number of times that a struct or variant is corrected.
const PASSES_MAX: usize = 8;
