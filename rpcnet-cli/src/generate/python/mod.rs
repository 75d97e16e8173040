//! Generates a Python module for the runtime in `clients/python`.

mod arrays;
mod definitions;
mod services;
mod shapes;
mod spelling;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use rpcnet_schema::{Field, Fields, Type, TypeDefinition};

use self::shapes::Shapes;
use super::{
    input::Input,
    names::{Scope, identifier},
};

pub(super) fn generate(input: &Input) -> Result<String, String> {
    let mut module = Module::new(input);
    let body = module.definitions()? + &module.services()?;
    let is_used = |name: &&str| body.contains(&format!("_{name}."));
    let imports = ALIASED.into_iter().filter(is_used).map(|name| format!("import {name} as _{name}\n"));
    let helpers = module.array_helpers(&body);
    Ok(format!("{HEADER}{}{IMPORTS}{helpers}{body}", imports.collect::<String>()))
}

/// The names in a module.
struct Module<'a> {
    input: &'a Input,
    shapes: Shapes<'a>,
    scope: Scope,
    /// The names that fields, arguments and methods must not hide, because annotations or bodies use them.
    members: Scope,
    /// The identifiers of each named type and of its codec.
    names: BTreeMap<&'a str, (String, String)>,
    /// The identifiers of the named types.
    classes: BTreeSet<String>,
    /// The built-in types that a field, a method or a type hides somewhere.
    hidden: BTreeSet<String>,
    has_tensors: bool,
}

impl<'a> Module<'a> {
    fn new(input: &'a Input) -> Self {
        let types = &input.types.types;
        let methods = input.services.iter().flat_map(|(service, _)| &service.methods).map(|method| &method.name);
        let fields = types.values().flat_map(TypeDefinition::data).flat_map(Fields::named).map(|field| &field.name);
        let mut hidden: BTreeSet<_> = methods.chain(fields).map(|name| identifier(name)).collect();
        hidden.extend(types.keys().find(|name| *name == "set").cloned());
        let aliases = ALIASED.map(|name| format!("_{name}"));
        let private = || aliases.iter().map(String::as_str).chain(arrays::NAMES);
        let reserved = || KEYWORDS.split(' ').chain(ANNOTATIONS.split(' ')).chain(private());
        let mut module = Self {
            input,
            shapes: Shapes(&input.types),
            scope: Scope::new(reserved().chain(GLOBALS.split(' '))),
            members: Scope::new(reserved()),
            names: BTreeMap::new(),
            classes: BTreeSet::new(),
            hidden,
            has_tensors: arrays::has_tensors(input),
        };
        for name in types.keys() {
            let class = module.scope.add(name, input);
            let codec = module.scope.add_private(&format!("_{class}"));
            module.members.reserve(&class);
            module.classes.insert(class.clone());
            module.names.insert(name, (class, codec));
        }
        module
    }

    /// Returns the identifiers of fields or arguments.
    fn attributes(&self, fields: &[Field]) -> Vec<String> {
        let names: Vec<_> = fields.iter().map(|field| field.name.as_str()).collect();
        self.members.members(&names, str::to_owned, self.input)
    }
}

/// Returns `wanted`, with `_` until it differs from all `attributes`.
fn other_than(attributes: &[String], wanted: &str) -> String {
    Scope::new(attributes.iter().map(String::as_str)).add_private(wanted)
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
";

/// The modules that the bodies of classes use. They get a leading `_`, because fields often have their names.
const ALIASED: [&str; 6] = ["dataclasses", "datetime", "decimal", "ipaddress", "typing", "uuid"];

const IMPORTS: &str = "\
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
const GLOBALS: &str = "NotImplementedError annotations dataclasses enum typing codec bool bytes dict float int list object str super tuple";
