//! Checks that the values of a type survive a trip through its description.
//!
//! A part that is written in another form than the described one becomes opaque. So does a field that the type reads
//! although its JSON Schema lacks it.

use std::collections::BTreeSet;

use super::{
    Types,
    given::Given,
    place::{self, written_name},
    subject::Subject,
    written::Written,
};
use crate::{EnumRepresentation, Field, Fields, Primitive, Type, TypeDefinition, tensors, texts, warnings::Flaw};

/// Returns the type that describes `written` in place of `ty`, or `None` if `ty` fits. `part` names the place.
pub(super) fn corrected(ty: &Type, written: &Written, types: &Types, part: &str) -> Option<Type> {
    let mut copy = ty.clone();
    correct(&mut copy, written, types, part);
    (copy != *ty).then_some(copy)
}

fn correct(ty: &mut Type, written: &Written, types: &Types, part: &str) {
    let written = written.without_options();
    let fits = match (&mut *ty, written) {
        (Type::Opaque { .. }, _) | (Type::Optional(_), Written::Nothing) => true,
        (Type::Optional(value), _) => return correct(value, written, types, part),
        (Type::Named(name), _) => types.get(name).is_none_or(|definition| fits_definition(definition, written)),
        (Type::TensorOf(element), _) => written.get("dtype").and_then(Written::name) == tensors::dtype(*element),
        (Type::Text(name), Written::Scalar(Type::Text(_), text)) => {
            let name = name.clone();
            if !texts::has_layout(ty, text) {
                *ty = texts::unknown(&name);
            }
            true
        }
        (Type::Tuple(elements), Written::List(items) | Written::Tuple(items)) if elements.len() != items.len() => false,
        (
            Type::List(_) | Type::Set(_) | Type::Array(..) | Type::Tuple(_),
            Written::List(items) | Written::Tuple(items),
        )
        | (Type::List(_) | Type::Set(_), Written::Set(items)) => {
            ty.parts_mut().into_iter().zip(items).for_each(|(ty, item)| correct(ty, item, types, part));
            true
        }
        (Type::Map(key, value), Written::Map(entries, _)) => {
            if let Some((written_key, written_value)) = entries.first() {
                correct(key, written_key, types, part);
                correct(value, written_value, types, part);
            }
            true
        }
        (ty, written) => fits_scalar(ty, written),
    };
    if !fits {
        *ty = Flaw::WrittenDifferently.at(part);
    }
}

/// Checks the outermost structure. The parts are checked when the type itself is observed.
fn fits_definition(definition: &TypeDefinition, written: &Written) -> bool {
    match definition {
        TypeDefinition::Struct(Fields::Named(_))
        | TypeDefinition::Enum {
            tagging: EnumRepresentation::Internal(_) | EnumRepresentation::Adjacent(..), ..
        } => {
            matches!(written, Written::Map(..))
        }
        TypeDefinition::Struct(Fields::Tuple(_)) => matches!(written, Written::List(_) | Written::Tuple(_)),
        TypeDefinition::Enum { tagging: EnumRepresentation::External, .. } => {
            written.name().is_some() || written.entries().len() == 1
        }
        _ => true,
    }
}

fn fits_scalar(ty: &Type, written: &Written) -> bool {
    let is_text = |ty: &Type| matches!(ty, Type::Text(_) | Type::Primitive(Primitive::Str | Primitive::Char));
    match (ty, written) {
        (Type::Primitive(Primitive::Unit), Written::Nothing) => true,
        (_, Written::Variant(_)) => is_text(ty),
        (Type::Binary, Written::List(_) | Written::Tuple(_)) => true,
        (Type::Binary | Type::List(_) | Type::Set(_) | Type::Array(..), Written::Scalar(Type::Binary, _)) => true,
        (Type::Primitive(read), Written::Scalar(Type::Primitive(written), _)) if read.is_number() => {
            written.is_number() && (read.integer().is_none() || written.integer().is_some())
        }
        (_, Written::Scalar(written, _)) => ty == written || is_text(ty) && is_text(written),
        _ => false,
    }
}

/// The entries of a struct or variant that its description lacks.
#[derive(Default)]
pub(super) struct Undescribed {
    /// The fields that the type reads.
    pub(super) fields: Vec<Field>,
    /// The names of the entries that the type only writes.
    pub(super) written_only: Vec<String>,
}

impl Subject<'_> {
    /// Returns the index and the corrected type of each part that does not fit. `owner` names the struct or variant.
    pub(super) fn misfits(&self, owner: &str) -> Vec<(usize, Type)> {
        let misfit = |(index, ty): (usize, &Type)| {
            let is_flattened = self.fields.named().get(index).is_some_and(|field| field.flattened);
            // The entries beside a tag are written as a map, even for `()`.
            if is_flattened || matches!(self.fields, Fields::Newtype(_)) && self.is_beside_tag() {
                return None;
            }
            let name = self.fields.part_name(owner, index);
            Some((index, corrected(ty, &place::part(self.fields, index, &self.data)?, self.types, &name)?))
        };
        self.fields.parts().into_iter().enumerate().filter_map(misfit).collect()
    }

    /// Finds the entries that the description lacks. Only a description from a JSON Schema, `is_derived`, can lack
    /// entries that the type reads.
    pub(super) fn undescribed(&self, owner: &str, is_derived: bool) -> Undescribed {
        let fields = self.fields.named();
        let is_object = matches!(self.fields, Fields::Named(_)) || *self.fields == Fields::Unit && self.is_beside_tag();
        let mut found = Undescribed::default();
        if !is_object || fields.iter().any(|field| field.flattened) {
            return found;
        }
        let can_try = is_derived && fields.iter().all(|field| !field.denies_unknown);
        // Few types accept this value.
        let odd = || Given::List(vec![Given::List(vec![Given::Bool(true)]), Given::Null]);
        let described: BTreeSet<_> = fields.iter().map(written_name).collect();
        for name in self.data.names().filter(|name| !described.contains(*name)) {
            let is_odd = |entry: &Written| matches!(entry, Written::List(items) if items.len() == 2);
            let is_read = || self.with_entry(name, odd()).is_none_or(|data| data.get(name).is_some_and(is_odd));
            if can_try && is_read() {
                let ty = Flaw::MissingInSchema.at(&format!("{owner}.{name}"));
                found.fields.push(Field { optional: true, ..Field::new(name, ty) });
            } else {
                found.written_only.push(name.to_owned());
            }
        }
        if can_try && self.with_entry(UNDESCRIBED, odd()).is_some_and(|data| data.get(UNDESCRIBED).is_some()) {
            let map = Type::Map(Box::new(Type::Primitive(Primitive::Str)), Box::new(Type::any_value()));
            found.fields.push(Field::flattened("extra", Type::Optional(Box::new(map)), fields));
        }
        found
    }
}

/// A name that no field has.
const UNDESCRIBED: &str = "rpcnet: an undescribed entry";
