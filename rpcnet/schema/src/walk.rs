//! Visits the parts of a JSON value together with their types.
//!
//! The walk does not validate. It skips parts that do not fit their type, and parts whose type only Rust can tell, such
//! as the data of an untagged enum.

use std::fmt::{self, Display, Write as _};

use crate::{EnumRepresentation, Field, Fields, ServiceDescription, Type, TypeDefinition, TypeDetails, Value, Variant};

/// Receives the parts of a value. An error ends the walk.
pub trait Visitor {
    /// Checks or converts a value, before its parts are visited. `ty` is neither a newtype nor an `Option`.
    ///
    /// # Errors
    ///
    /// Returns a message for the user.
    fn value(&mut self, ty: &Type, value: &mut Value, path: &Path) -> Result<(), String>;

    /// Converts the key of a map, which is text in JSON.
    fn key(&mut self, _ty: &Type, _key: &mut Value) {}

    /// Handles an entry that the description does not have.
    ///
    /// # Errors
    ///
    /// Returns a message for the user.
    fn unknown(&mut self, _entry: &UnknownEntry<'_>, _path: &Path) -> Result<(), String> {
        Ok(())
    }
}

/// An entry that is not among the fields of its struct or variant, or the arguments of its method.
#[non_exhaustive]
pub struct UnknownEntry<'a> {
    /// The key of the entry.
    pub name: &'a str,
    /// The described fields.
    pub expected: &'a [Field],
    /// Whether the name may be an alias of a field that the value lacks.
    pub may_be_alias: bool,
}

/// The position of a part, such as `order.lines[2]`. It is empty for the arguments of a method.
pub struct Path(String);

impl Path {
    /// Returns whether this is the outermost value.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.strip_prefix('.').unwrap_or(&self.0))
    }
}

/// Visits the arguments of a method.
///
/// # Errors
///
/// Returns the first error of the visitor.
pub fn arguments(
    service: &ServiceDescription,
    expected: &[Field],
    given: &mut Value,
    visitor: &mut impl Visitor,
) -> Result<(), String> {
    let mut walk = Walk { service, visitor, path: Path(String::new()) };
    walk.fields(expected, entries_of(given), &mut Object::default())
}

/// Visits a value, whose path starts with `name`.
///
/// # Errors
///
/// Returns the first error of the visitor.
pub fn value(
    service: &ServiceDescription,
    name: &str,
    ty: &Type,
    given: &mut Value,
    visitor: &mut impl Visitor,
) -> Result<(), String> {
    Walk { service, visitor, path: Path(name.to_owned()) }.value(ty, given)
}

/// Some entries of one map.
type Entries<'v> = Vec<&'v mut (Value, Value)>;

fn entries_of(value: &mut Value) -> Entries<'_> {
    if let Value::Map(entries) = value { entries.iter_mut().collect() } else { Vec::new() }
}

/// The types that share the entries of one map, because of `flatten` or `tag`.
#[derive(Default)]
struct Object<'a> {
    /// A type can contain itself without any nesting in JSON, so each is entered once.
    entered: Vec<&'a Type>,
    /// Whether it is unclear to which type the remaining entries belong.
    is_shared: bool,
    /// Whether serde buffers the entries, in which case tracing has not seen their aliases.
    is_buffered: bool,
}

struct Walk<'a, V> {
    service: &'a ServiceDescription,
    visitor: &'a mut V,
    path: Path,
}

impl<'a, V: Visitor> Walk<'a, V> {
    fn within(
        &mut self,
        step: impl Display,
        visit: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let length = self.path.0.len();
        // Writing to a string cannot fail.
        let _ = write!(self.path.0, "{step}");
        visit(self)?;
        self.path.0.truncate(length);
        Ok(())
    }

    /// Returns the type inside all newtypes and options.
    fn inner(&self, mut ty: &'a Type) -> &'a Type {
        for _ in 0..WRAPPERS_MAX {
            ty = self.service.resolve(ty);
            let Type::Optional(value) = ty else { break };
            ty = value;
        }
        ty
    }

    fn value(&mut self, ty: &'a Type, value: &mut Value) -> Result<(), String> {
        let ty = self.inner(ty);
        self.visitor.value(ty, value, &self.path)?;
        match (ty, self.service.definition(ty), value) {
            (Type::List(item) | Type::Set(item) | Type::Array(item, _), _, Value::List(items)) => {
                self.items(std::iter::repeat(&**item), items)
            }
            (Type::Tuple(types), _, Value::List(items))
            | (_, Some(TypeDefinition::Struct(Fields::Tuple(types))), Value::List(items)) => self.items(types, items),
            (_, _, value) => self.entries(ty, entries_of(value), &mut Object::default()),
        }
    }

    fn items(&mut self, types: impl IntoIterator<Item = &'a Type>, items: &mut [Value]) -> Result<(), String> {
        for (index, (ty, item)) in types.into_iter().zip(items).enumerate() {
            self.within(format_args!("[{index}]"), |walk| walk.value(ty, item))?;
        }
        Ok(())
    }

    /// Visits the entries that belong to a value of `ty`.
    fn entries(&mut self, ty: &'a Type, entries: Entries<'_>, object: &mut Object<'a>) -> Result<(), String> {
        let ty = self.inner(ty);
        if entries.is_empty() || object.entered.contains(&ty) {
            return Ok(());
        }
        object.entered.push(ty);
        match (ty, self.service.definition(ty)) {
            (Type::Map(key, value), _) if !object.is_shared => self.map(key, value, entries),
            (_, Some(TypeDefinition::Struct(Fields::Named(fields)))) => self.fields(fields, entries, object),
            (_, Some(TypeDefinition::Enum { tagging, variants })) => self.variant(tagging, variants, entries, object),
            _ => Ok(()),
        }
    }

    fn map(&mut self, key_type: &'a Type, ty: &'a Type, entries: Entries<'_>) -> Result<(), String> {
        for (key, value) in entries {
            self.within(format_args!("[{:?}]", key.text().unwrap_or_default()), |walk| walk.value(ty, value))?;
            self.visitor.key(self.inner(key_type), key);
        }
        Ok(())
    }

    fn variant(
        &mut self,
        tagging: &EnumRepresentation,
        variants: &'a [Variant],
        mut entries: Entries<'_>,
        object: &mut Object<'a>,
    ) -> Result<(), String> {
        let find = |name: &Value| variants.iter().find(|variant| name.text() == Some(&variant.name));
        let tag = match tagging {
            EnumRepresentation::Internal(tag) | EnumRepresentation::Adjacent(tag, _) => tag,
            EnumRepresentation::External => {
                let named = entries.into_iter().find_map(|(name, data)| Some((find(name)?, data)));
                return named.map_or(Ok(()), |(variant, data)| self.data(variant, data, object));
            }
            EnumRepresentation::Untagged => return Ok(()),
        };
        let Some(index) = entries.iter().position(|(key, _)| key.text() == Some(tag)) else { return Ok(()) };
        let Some(variant) = find(&entries.remove(index).1) else { return Ok(()) };
        object.is_buffered = true;
        if let EnumRepresentation::Adjacent(_, content) = tagging {
            let data = entries.into_iter().find(|(key, _)| key.text() == Some(content));
            return data.map_or(Ok(()), |(_, data)| self.data(variant, data, object));
        }
        self.within(format_args!(".{}", variant.name), |walk| match &variant.fields {
            Fields::Newtype(ty) => walk.entries(ty, entries, object),
            Fields::Named(fields) => walk.fields(fields, entries, object),
            _ => Ok(()),
        })
    }

    /// Visits the data of a variant that is a value of its own. The last type of `object` is the enum.
    fn data(&mut self, variant: &'a Variant, data: &mut Value, object: &Object<'a>) -> Result<(), String> {
        let entered = Vec::from_iter(object.entered.last().copied());
        let mut object = Object { entered, is_shared: false, is_buffered: object.is_buffered };
        self.within(format_args!(".{}", variant.name), |walk| match (&variant.fields, data) {
            (Fields::Newtype(ty), data) => walk.value(ty, data),
            (Fields::Tuple(types), Value::List(items)) => walk.items(types, items),
            (Fields::Named(fields), data) => walk.fields(fields, entries_of(data), &mut object),
            _ => Ok(()),
        })
    }

    fn fields(&mut self, fields: &'a [Field], entries: Entries<'_>, object: &mut Object<'a>) -> Result<(), String> {
        let (flattened, own): (Vec<_>, Vec<_>) = fields.iter().partition(|field| field.flattened);
        let count = entries.len();
        let mut rest = Vec::new();
        for entry in entries {
            match own.iter().find(|field| entry.0.text().is_some_and(|name| field.is_named(name))) {
                Some(field) => {
                    self.within(format_args!(".{}", field.name), |walk| walk.value(&field.ty, &mut entry.1))?;
                }
                None => rest.push(entry),
            }
        }
        if flattened.is_empty() && !object.is_shared {
            let lacks_fields = count - rest.len() < own.len();
            return self.unknown(fields, &rest, lacks_fields, object);
        }
        object.is_shared |= flattened.len() > 1;
        object.is_buffered = true;
        for field in flattened {
            self.entries(&field.ty, rest.iter_mut().map(|entry| &mut **entry).collect(), object)?;
        }
        Ok(())
    }

    fn unknown(
        &mut self,
        expected: &[Field],
        entries: &Entries<'_>,
        lacks_fields: bool,
        object: &Object<'a>,
    ) -> Result<(), String> {
        let details: Vec<&TypeDetails> = object.entered.iter().filter_map(|ty| self.service.details(ty)).collect();
        let hides_aliases = object.is_buffered || details.iter().any(|details| details.hides_aliases);
        for name in entries.iter().filter_map(|(key, _)| key.text()) {
            if !details.iter().any(|details| details.written_only.iter().any(|written| written == name)) {
                let entry = UnknownEntry { name, expected, may_be_alias: hides_aliases && lacks_fields };
                self.visitor.unknown(&entry, &self.path)?;
            }
        }
        Ok(())
    }
}

/// The maximum number of nested options that are looked through. A peer can describe one that contains itself.
const WRAPPERS_MAX: usize = 64;
