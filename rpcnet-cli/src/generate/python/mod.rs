//! Generates a Python module for the runtime in `clients/python`.

mod definitions;
mod services;
mod shapes;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use rpcnet::reflection::{Field, Fields, Primitive, ServiceDescription, Type, TypeDefinition};

use self::shapes::Shapes;
use super::{
    names::{Scope, identifier},
    types,
};

pub(super) fn generate(services: &[ServiceDescription]) -> Result<String, String> {
    let mut module = Module::new(services);
    let definitions = module.definitions(services)?;
    let body = definitions + &module.services(services)?;
    Ok(format!("{HEADER}{body}"))
}

/// The names in a module.
struct Module<'a> {
    shapes: Shapes<'a>,
    scope: Scope,
    /// The names that fields, arguments and methods must not hide, because annotations or bodies use them.
    members: Scope,
    /// The identifiers of each named type and of its codec.
    names: BTreeMap<&'a str, (String, String)>,
    /// The built-in types that a field or method hides somewhere.
    hidden: BTreeSet<String>,
}

/// A type in Python: its annotation, and the expression for its codec.
struct Spelling {
    annotation: String,
    codec: String,
}

impl<'a> Module<'a> {
    fn new(services: &'a [ServiceDescription]) -> Self {
        let types = types::all(services);
        let methods = services.iter().flat_map(|service| &service.methods).map(|method| &method.name);
        let fields = types.values().flat_map(|definition| match definition {
            TypeDefinition::Struct(fields) => vec![fields],
            TypeDefinition::Enum { variants, .. } => variants.iter().map(|variant| &variant.fields).collect(),
            _ => Vec::new(),
        });
        let fields = fields.flat_map(|fields| if let Fields::Named(fields) = fields { &fields[..] } else { &[] });
        let hidden = methods.chain(fields.map(|field| &field.name)).map(|name| identifier(name)).collect();
        let reserved = || KEYWORDS.split(' ').chain(ANNOTATIONS.split(' '));
        let (scope, members) = (Scope::new(reserved().chain(GLOBALS.split(' '))), Scope::new(reserved()));
        let names: Vec<_> = types.keys().copied().collect();
        let mut module = Self { shapes: Shapes(types), scope, members, names: BTreeMap::new(), hidden };
        for name in names {
            let class = module.declare(name);
            let codec = module.scope.add(&format!("_{class}"));
            module.names.insert(name, (class, codec));
        }
        module
    }

    /// Returns an unused name in the module, which no member will hide.
    fn declare(&mut self, name: &str) -> String {
        let name = self.scope.add(name);
        self.members.add(&name);
        name
    }

    fn builtin(&self, name: &str) -> String {
        if self.hidden.contains(name) { format!("builtins.{name}") } else { name.to_owned() }
    }

    fn spell(&self, ty: &Type) -> Result<Spelling, String> {
        let plain = |builtin, codec: &str| (self.builtin(builtin), format!("codec.{codec}"));
        let (annotation, codec) = match ty {
            // An opaque value has `None` and `Some(None)` already.
            Type::Optional(inner) if self.shapes.is_opaque(inner) => plain("object", "OPAQUE"),
            Type::Optional(inner) => {
                let Spelling { annotation, codec } = self.present(inner)?;
                (format!("{annotation} | None"), format!("codec.option({codec})"))
            }
            Type::Opaque { .. } => plain("object", "OPAQUE"),
            Type::Primitive(Primitive::Unit) => ("None".into(), "codec.UNIT".into()),
            Type::Primitive(Primitive::Bool) => plain("bool", "BOOL"),
            Type::Primitive(Primitive::Char) => plain("str", "CHAR"),
            Type::Primitive(Primitive::Str) | Type::Text(_) => plain("str", "STR"),
            Type::Primitive(number @ (Primitive::F32 | Primitive::F64)) => plain("float", &format!("{number:?}")),
            Type::Primitive(integer) => plain("int", &format!("{integer:?}")),
            _ if shapes::is_binary(ty) => plain("bytes", "BINARY"),
            Type::List(item) | Type::Array(item, _) => {
                let Spelling { annotation, codec } = self.spell(item)?;
                let length = if let Type::Array(_, length) = ty { format!(", {length}") } else { String::new() };
                (format!("{}[{annotation}]", self.builtin("list")), format!("codec.list_of({codec}{length})"))
            }
            Type::Tuple(parts) => {
                let (annotations, codecs) = self.spell_all(parts)?;
                let annotations = if parts.is_empty() { "()".into() } else { annotations };
                (format!("{}[{annotations}]", self.builtin("tuple")), format!("codec.tuple_of({codecs})"))
            }
            Type::Map(key, value) => {
                let (annotations, codecs) = self.spell_all([&**key, value])?;
                let [dict, list, tuple] = ["dict", "list", "tuple"].map(|name| self.builtin(name));
                match self.shapes.is_hashable(key) {
                    true => (format!("{dict}[{annotations}]"), format!("codec.map_of({codecs})")),
                    false => {
                        (format!("{list}[{tuple}[{annotations}]]"), format!("codec.map_of({codecs}, as_pairs=True)"))
                    }
                }
            }
            Type::Named(name) => {
                let (class, codec) = self.names.get(&**name).ok_or_else(|| format!("`{name}` is not defined"))?;
                let is_open_enum = self.shapes.is_plain_enum(name) && self.shapes.is_open(name);
                (if is_open_enum { format!("{class} | rpcnet.UnknownVariant") } else { class.clone() }, codec.clone())
            }
            _ => return Err(format!("the type `{ty}` is not supported: update rpcnet")),
        };
        Ok(Spelling { annotation, codec })
    }

    /// Returns the annotations and the codecs of several types, each separated by commas.
    fn spell_all<'t>(&self, types: impl IntoIterator<Item = &'t Type>) -> Result<(String, String), String> {
        let parts = types.into_iter().map(|ty| self.spell(ty).map(|part| (part.annotation, part.codec)));
        let (annotations, codecs): (Vec<_>, Vec<_>) = parts.collect::<Result<_, _>>()?;
        Ok((annotations.join(", "), codecs.join(", ")))
    }

    /// Spells a type so that none of its values is `None`.
    fn present(&self, ty: &Type) -> Result<Spelling, String> {
        let Spelling { annotation, codec } = self.spell(ty)?;
        Ok(match self.shapes.is_nullable(ty) {
            true => Spelling {
                annotation: format!("rpcnet.Some[{annotation}]"),
                codec: format!("codec.wrapped(rpcnet.Some, {codec})"),
            },
            false => Spelling { annotation, codec },
        })
    }

    /// Spells a field or argument, whose codec is a `codec.Field`.
    fn spell_field(&self, attribute: &str, field: &Field) -> Result<Spelling, String> {
        let or_none = |ty| self.present(ty).map(|it| Spelling { annotation: it.annotation + " | None", ..it });
        let (Spelling { annotation, codec }, absent_as_none) = match &field.ty {
            Type::Optional(inner) if field.flattened => (or_none(inner)?, true),
            ty @ Type::Optional(_) => (self.spell(ty)?, false),
            // Only Rust knows the default of a field, so `None` leaves it out.
            ty if (field.optional || field.omitted) && !field.flattened => (or_none(ty)?, true),
            ty => (self.spell(ty)?, false),
        };
        let mut arguments = vec![text::literal(attribute), text::literal(&field.name), codec];
        let flags = [("optional", has_default(field)), ("absent_as_none", absent_as_none)];
        let omitted = ("omitted", field.omitted && !field.optional);
        arguments.extend(text::flags(flags.into_iter().chain([omitted, ("flattened", field.flattened)])));
        let claims = self.shapes.claims(&field.ty).filter(|_| field.flattened);
        arguments.extend(claims.map(|claims| format!("claims={}", text::list(claims))));
        arguments.extend(text::keyword("written_as", field.written_as.as_ref()));
        arguments.extend((!field.aliases.is_empty()).then(|| format!("aliases={}", text::list(&field.aliases))));
        Ok(Spelling { annotation, codec: format!("codec.Field({})", arguments.join(", ")) })
    }

    /// Returns the identifiers of fields or arguments.
    fn attributes(&self, fields: &[Field]) -> Vec<String> {
        let mut scope = self.members.clone();
        fields.iter().map(|field| scope.add(&field.name)).collect()
    }
}

/// Returns whether a field has the default `None` in Python.
fn has_default(field: &Field) -> bool {
    if field.flattened { matches!(field.ty, Type::Optional(_)) } else { field.optional }
}

const HEADER: &str = "\
# ruff: noqa
# fmt: off
from __future__ import annotations

import builtins
import dataclasses
import enum
import typing
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Iterable

import rpcnet
from rpcnet import codec
";

/// Python's keywords, and the attributes that stubs, protocols and all classes have.
const KEYWORDS: &str = "False None True and as assert async await break class continue def del elif else except \
    finally for from global if import in is lambda nonlocal not or pass raise return try while with yield self \
    with_options _client _options _abc_impl _is_protocol _is_runtime_protocol mro";
/// The imports that annotations use.
const ANNOTATIONS: &str = "builtins rpcnet AsyncIterable AsyncIterator Awaitable Iterable";
/// The other names that the module uses.
const GLOBALS: &str = "annotations dataclasses enum typing codec bool bytes dict float int list object str super tuple";
