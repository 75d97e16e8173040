//! Completes a description with the schemas of the types that derive `JsonSchema`.
//!
//! `convert` translates their JSON Schemas, and `merge` copies the documentation and the parts that tracing cannot
//! see. `keywords` reads single schemas.

mod convert;
mod keywords;
mod merge;

use schemars::{Schema, SchemaGenerator, generate::SchemaSettings};

use self::convert::Converter;
use crate::ServiceDescription;

/// Generates the schema of a type.
pub type JsonSchemaOf = fn(&mut SchemaGenerator) -> Schema;

/// Completes `service`. `schemas` has an entry for each of its [roots](ServiceDescription::roots).
pub(super) fn complete(service: &mut ServiceDescription, schemas: &[Option<JsonSchemaOf>]) {
    let settings = SchemaSettings::draft2020_12().with(|settings| settings.untagged_enum_variant_titles = true);
    // With a single generator, different types get different names.
    let mut generator = settings.into_generator();
    let schemas: Vec<_> = schemas.iter().map(|schema| schema.map(|schema| schema(&mut generator))).collect();
    let mut converter = Converter::new(generator.definitions());
    let roots: Vec<_> =
        schemas.iter().map(|schema| Some(converter.ty(schema.as_ref()?.as_value(), "Inline"))).collect();
    merge::merge(service, &converter.finish(), &roots);
}
