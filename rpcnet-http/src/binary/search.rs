//! Finds the strings in JSON whose type is binary data.
//!
//! It assigns types to parts like [`rpcnet_schema::walk`], but reads the text once, and skips the parts without binary
//! data. It does not recurse, because requests may be nested more deeply than the stack permits.

use std::{borrow::Cow, ops::Range, slice};

use rpcnet_schema::{EnumRepresentation, Field, Fields, ServiceDescription, Type, TypeDefinition, Variant};

use super::{
    BinaryTypes,
    cursor::{Cursor, Unreadable},
    is_binary,
};

pub(super) struct Search<'a> {
    service: &'a ServiceDescription,
    types: &'a BinaryTypes,
    pub(super) cursor: Cursor<'a>,
    depth_max: usize,
    /// The shape of the value at the cursor. `None` between values.
    next: Option<Shape<'a>>,
    /// The containers around the cursor, from the outermost one.
    levels: Vec<Level<'a>>,
    /// The owners of the entries of all objects in `levels`.
    owners: Vec<Owner<'a>>,
    /// The types of the object that is being entered. A type can contain itself without any nesting in JSON.
    entered: Vec<&'a Type>,
}

/// The description of a value.
#[derive(Clone, Copy)]
enum Shape<'a> {
    Type(&'a Type),
    Tuple(&'a [Type]),
    Fields(&'a [Field]),
    Unknown,
}

/// A list or an object that has been entered.
struct Level<'a> {
    parts: Parts<'a>,
    /// The number of parts that have begun.
    count: usize,
    /// The key of the current entry.
    key: Cow<'a, str>,
}

#[derive(Clone, Copy)]
enum Parts<'a> {
    List(&'a Type),
    Tuple(&'a [Type]),
    /// Has the position of the object's first owner.
    Object(usize),
}

/// Describes some entries of an object. It has several owners because of `flatten` or `tag`, and the first one wins.
#[derive(Clone, Copy)]
enum Owner<'a> {
    Fields(&'a [Field]),
    Map(&'a Type),
    /// The variants of an externally tagged enum.
    Variants(&'a [Variant]),
    /// A tag, and the variant that it names.
    Tag(&'a str, &'a Variant),
    /// The key with the data of an adjacently tagged enum.
    Content(&'a str, &'a Variant),
}

impl<'a> Owner<'a> {
    /// Returns the shape of an entry's value, if the entry belongs to this owner.
    fn shape(self, key: &str) -> Option<Shape<'a>> {
        let of_data = |variant: &'a Variant| match &variant.fields {
            Fields::Newtype(ty) => Shape::Type(ty),
            Fields::Tuple(types) => Shape::Tuple(types),
            Fields::Named(fields) => Shape::Fields(fields),
            _ => Shape::Unknown,
        };
        match self {
            Self::Fields(fields) => fields.iter().find(|field| field.is_named(key)).map(|field| Shape::Type(&field.ty)),
            Self::Map(value) => Some(Shape::Type(value)),
            Self::Variants(variants) => variants.iter().find(|variant| variant.name == key).map(of_data),
            Self::Tag(tag, _) => (tag == key).then_some(Shape::Unknown),
            Self::Content(content, variant) => (content == key).then(|| of_data(variant)),
        }
    }

    /// Like [`Self::shape`], for the entry at the cursor. A flattened enum takes only the first variant that it finds.
    fn take(&mut self, key: &str) -> Option<Shape<'a>> {
        if let Self::Variants(variants) = self {
            *variants = slice::from_ref(variants.iter().find(|variant| variant.name == key)?);
        }
        self.shape(key)
    }
}

impl<'a> Search<'a> {
    pub(super) fn new(
        service: &'a ServiceDescription,
        types: &'a BinaryTypes,
        arguments: &'a [Field],
        json: &'a [u8],
        depth_max: u16,
    ) -> Self {
        Self {
            service,
            types,
            cursor: Cursor::new(json),
            depth_max: depth_max.into(),
            next: Some(Shape::Fields(arguments)),
            levels: Vec::new(),
            owners: Vec::new(),
            entered: Vec::new(),
        }
    }

    /// Returns the position of the next string that stands for binary data, with its quotes.
    pub(super) fn next_string(&mut self) -> Result<Option<Range<usize>>, Unreadable> {
        loop {
            if let Some(shape) = self.next.take()
                && let Some(string) = self.value(shape)?
            {
                return Ok(Some(string));
            }
            if self.levels.is_empty() {
                return Ok(None);
            }
            self.next = self.next_part()?;
        }
    }

    /// Returns the path of the latest string, such as `order.files[2]`.
    pub(super) fn path(&self) -> String {
        let mut steps = Vec::new();
        let mut owners = &self.owners[..];
        for Level { parts, count, key } in self.levels.iter().rev() {
            let Parts::Object(first) = *parts else {
                steps.push(format!("[{}]", count - 1));
                continue;
            };
            let (outer, own) = owners.split_at(first);
            owners = outer;
            let Some(index) = own.iter().position(|owner| owner.shape(key).is_some()) else { continue };
            steps.extend(own[..=index].iter().rev().enumerate().filter_map(|(distance, owner)| match owner {
                Owner::Tag(_, variant) => Some(format!(".{}", variant.name)),
                _ if distance > 0 => None,
                Owner::Fields(fields) => fields.iter().find(|it| it.is_named(key)).map(|it| format!(".{}", it.name)),
                Owner::Map(_) => Some(format!("[{key:?}]")),
                Owner::Variants(_) => Some(format!(".{key}")),
                Owner::Content(..) => None,
            }));
        }
        steps.reverse();
        let path = steps.concat();
        path.strip_prefix('.').unwrap_or(&path).to_owned()
    }

    /// Moves to the next part of the innermost container, and returns its shape. Leaves a container that ends.
    fn next_part(&mut self) -> Result<Option<Shape<'a>>, Unreadable> {
        let Some(level) = self.levels.last_mut() else { return Ok(None) };
        let index = level.count;
        let close = if matches!(level.parts, Parts::Object(_)) { b'}' } else { b']' };
        if !self.cursor.next_part(index == 0, close)? {
            if let Parts::Object(first) = level.parts {
                self.owners.truncate(first);
            }
            self.levels.pop();
            return Ok(None);
        }
        level.count += 1;
        let shape = match level.parts {
            Parts::List(item) => Some(Shape::Type(item)),
            Parts::Tuple(types) => types.get(index).map(Shape::Type),
            Parts::Object(first) => {
                level.key = self.cursor.key()?;
                self.owners[first..].iter_mut().find_map(|owner| owner.take(&level.key))
            }
        };
        Ok(Some(shape.unwrap_or(Shape::Unknown)))
    }

    /// Enters the value at the cursor, skips it, or returns its position if it is a string for binary data.
    fn value(&mut self, shape: Shape<'a>) -> Result<Option<Range<usize>>, Unreadable> {
        let shape = match shape {
            Shape::Type(ty) if self.types.occur_in(ty) => Shape::Type(self.inner(ty)),
            Shape::Type(_) => Shape::Unknown,
            other => other,
        };
        let parts = match (self.cursor.peek()?, shape) {
            (b'"', Shape::Type(ty)) if is_binary(ty) => return self.cursor.string().map(Some),
            (_, Shape::Type(ty)) if is_binary(ty) => None,
            (b'[', Shape::Type(ty)) => self.items(ty),
            (b'[', Shape::Tuple(types)) => Some(Parts::Tuple(types)),
            (b'{', Shape::Type(_) | Shape::Fields(_)) => Some(Parts::Object(self.owners.len())),
            _ => None,
        };
        let Some(parts) = parts else { return self.cursor.skip_value().map(|()| None) };
        if self.levels.len() > self.depth_max {
            return Err(Unreadable);
        }
        self.cursor.position += 1;
        self.levels.push(Level { parts, count: 0, key: Cow::Borrowed("") });
        self.entered.clear();
        match (parts, shape) {
            (Parts::Object(_), Shape::Type(ty)) => self.add_type(ty, false)?,
            (Parts::Object(_), Shape::Fields(fields)) => self.add_fields(fields, false)?,
            _ => {}
        }
        Ok(None)
    }

    /// Returns the type inside all newtypes and options.
    fn inner(&self, mut ty: &'a Type) -> &'a Type {
        /// A peer can describe an option that contains itself.
        const OPTIONS_MAX: usize = 64;
        for _ in 0..OPTIONS_MAX {
            ty = self.service.resolve(ty);
            let Type::Optional(value) = ty else { break };
            ty = value;
        }
        ty
    }

    fn items(&self, ty: &'a Type) -> Option<Parts<'a>> {
        match (ty, self.service.definition(ty)) {
            (Type::List(item) | Type::Set(item) | Type::Array(item, _), _) => Some(Parts::List(item)),
            (Type::Tuple(types), _) | (_, Some(TypeDefinition::Struct(Fields::Tuple(types)))) => {
                Some(Parts::Tuple(types))
            }
            _ => None,
        }
    }

    /// Adds the owners for a type that is neither a newtype nor an option. `is_shared` tells that several flattened
    /// fields get the remaining entries, so that none of them certainly belongs to a map.
    fn add_type(&mut self, ty: &'a Type, is_shared: bool) -> Result<(), Unreadable> {
        if self.entered.contains(&ty) {
            return Ok(());
        }
        self.entered.push(ty);
        match (ty, self.service.definition(ty)) {
            (Type::Map(_, value), _) if !is_shared => self.owners.push(Owner::Map(value)),
            (_, Some(TypeDefinition::Struct(Fields::Named(fields)))) => self.add_fields(fields, is_shared)?,
            (_, Some(TypeDefinition::Enum { tagging, variants })) => self.add_enum(tagging, variants, is_shared)?,
            _ => {}
        }
        Ok(())
    }

    fn add_fields(&mut self, fields: &'a [Field], is_shared: bool) -> Result<(), Unreadable> {
        self.owners.push(Owner::Fields(fields));
        let mut flattened = fields.iter().filter(|field| field.flattened);
        let is_shared = is_shared || flattened.clone().count() > 1;
        flattened.try_for_each(|field| self.add_type(self.inner(&field.ty), is_shared))
    }

    fn add_enum(
        &mut self,
        tagging: &'a EnumRepresentation,
        variants: &'a [Variant],
        is_shared: bool,
    ) -> Result<(), Unreadable> {
        let tag = match tagging {
            EnumRepresentation::Internal(tag) | EnumRepresentation::Adjacent(tag, _) => tag,
            EnumRepresentation::External => {
                self.owners.push(Owner::Variants(variants));
                return Ok(());
            }
            _ => return Ok(()),
        };
        let Some(name) = self.cursor.find(tag, self.depth_max)? else { return Ok(()) };
        let Some(variant) = variants.iter().find(|variant| variant.name == name) else { return Ok(()) };
        self.owners.push(Owner::Tag(tag, variant));
        match (tagging, &variant.fields) {
            (EnumRepresentation::Adjacent(_, content), _) => self.owners.push(Owner::Content(content, variant)),
            (_, Fields::Newtype(ty)) => self.add_type(self.inner(ty), is_shared)?,
            (_, Fields::Named(fields)) => self.add_fields(fields, is_shared)?,
            _ => {}
        }
        Ok(())
    }
}
