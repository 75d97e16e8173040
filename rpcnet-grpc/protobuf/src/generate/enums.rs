//! Writes enums without data.

use std::collections::BTreeMap;

use prost_reflect::Kind;
use rpcnet_schema::Type;

use super::{Generator, declarations::listed_variants, identity::Sort, numbers::Numbers, text};
use crate::{names, shape::EnumShape};

const UNSPECIFIED: &str = "UNSPECIFIED";

impl Generator<'_> {
    /// Declares an enum, and returns its name.
    pub(super) fn enumeration(&mut self, ty: &Type, shape: EnumShape<'_>, old: Option<Kind>) -> String {
        self.declare(&self.subject(ty, Sort::Enum), old, |generator, name, old| {
            let values = generator.values(name, shape, old.as_ref());
            text::comment(generator.documentation(ty)) + &text::block(&format!("enum {name}"), &values)
        })
    }

    fn values(&mut self, name: &str, shape: EnumShape<'_>, old: Option<&Kind>) -> String {
        let mut numbers = Numbers::after(old);
        let old = old.and_then(Kind::as_enum);
        let prefix = names::value_prefix(name);
        // The prefixes differ if the enum has been split off from its predecessor.
        let old_prefix = names::value_prefix(old.map_or(name, |old| old.name()));
        let old_values = old.into_iter().flat_map(|old| old.values());
        let old_words: Vec<_> =
            old_values.filter_map(|it| Some(it.name().strip_prefix(&old_prefix)?.to_owned())).collect();
        let previous_word = |variant: &str| names::find(&old_words, String::as_str, variant);

        let variants = listed_variants(shape, |variant| previous_word(variant).is_some());
        self.check_distinct(name, variants.iter().map(|variant| variant.name.as_str()));
        let mut lines = BTreeMap::from([(0, format!("{prefix}{UNSPECIFIED} = 0;\n"))]);
        for variant in variants {
            let word = previous_word(&variant.name).unwrap_or_else(|| names::words(&variant.name).to_uppercase());
            let number = if word == UNSPECIFIED { 0 } else { numbers.assign(&format!("{old_prefix}{word}")) };
            lines.insert(number, format!("{}{prefix}{word} = {number};\n", text::comment(&variant.documentation)));
        }
        numbers.reservations() + &lines.into_values().collect::<String>()
    }
}
