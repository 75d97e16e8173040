//! Lists the parts of a description that are unknown, not known to be right, or lost in calls.

use std::collections::BTreeSet;

use crate::{
    Fields, ServiceDescription, Type, TypeDefinition,
    names::{printable, short_name},
};

impl ServiceDescription {
    /// Returns a sentence for each part whose structure is unknown or unchecked, which says how to describe it, and
    /// for each name that depends on the order of the methods.
    ///
    /// `serde_json::Value` causes no warning, because it has no structure.
    pub fn warnings(&self) -> Vec<String> {
        let mut unknown = BTreeSet::new();
        let mut unsampled = Vec::new();
        for method in &self.methods {
            for (place, ty) in method.part_names().zip(method.parts()) {
                add_opaque_parts(ty, &place, &mut unknown);
            }
        }
        for (name, definition) in self.types.iter().filter(|(name, _)| *name != RAW_VALUE) {
            if definition.data().contains(&&Fields::Opaque) {
                let parts = if matches!(definition, TypeDefinition::Enum { .. }) { "variants" } else { "fields" };
                unknown.insert(format!("the {parts} of `{}` are not described: {DERIVE}", printable(name)));
            }
            for (owner, fields) in owners(name, definition) {
                unsampled.extend(about_unsampled(&owner, fields));
                for (index, ty) in fields.parts().into_iter().enumerate() {
                    add_opaque_parts(ty, &fields.part_name(&owner, index), &mut unknown);
                }
            }
        }
        let service = printable(&self.name);
        let paths = self.types.keys().filter(|name| name.contains("::") && *name != RAW_VALUE);
        let shared_names = paths.map(|name| about_shared_name(name));
        let unchecked = self.type_details.values().flat_map(|details| &details.unchecked);
        let problems = shared_names.chain(unsampled).chain(unchecked.map(|part| about_unchecked(part))).chain(unknown);
        problems.map(|problem| format!("in `{service}`, {problem}")).collect()
    }

    /// Returns a sentence for each field or variant that serde only writes or only reads, as with `skip_serializing`,
    /// so that it cannot cross a call. Parts with `#[serde(skip)]` or in the service's `accept_loss` are not listed,
    /// and lock files contain no losses.
    pub fn losses(&self) -> Vec<String> {
        let service = printable(&self.name);
        let losses: BTreeSet<_> = self.type_details.values().flat_map(|details| &details.losses).collect();
        losses.into_iter().map(|loss| format!("in `{service}`, {}", printable(loss))).collect()
    }
}

/// Returns the struct or each variant, with its name in messages.
fn owners<'a>(name: &str, definition: &'a TypeDefinition) -> Vec<(String, &'a Fields)> {
    match definition {
        TypeDefinition::Struct(fields) => vec![(name.to_owned(), fields)],
        TypeDefinition::Enum { variants, .. } => {
            variants.iter().map(|variant| (format!("{name}.{}", variant.name), &variant.fields)).collect()
        }
    }
}

/// Adds a sentence for each opaque part of `ty`, which is the type of the field or argument `place`.
fn add_opaque_parts(ty: &Type, place: &str, sentences: &mut BTreeSet<String>) {
    let mut unvisited = vec![ty];
    while let Some(ty) = unvisited.pop() {
        match ty {
            Type::Opaque { name, .. } if name == ANY_VALUE => {}
            Type::Opaque { name, .. } => _ = sentences.insert(about_opaque(name, place)),
            Type::Named(name) if name == RAW_VALUE => _ = sentences.insert(about_raw_value(place)),
            _ => unvisited.extend(ty.parts()),
        }
    }
}

/// Returns the sentence for a struct or variant whose later fields count as optional, because tracing has stopped at a
/// field without a sample. That field is the last one that is known to be required.
fn about_unsampled(owner: &str, fields: &Fields) -> Option<String> {
    let fields = fields.named();
    let uncertain = fields.iter().find(|field| field.uncertain && field.omitted)?;
    let last_required = fields.iter().rfind(|field| !field.optional && !field.uncertain);
    let part = last_required.map_or_else(|| owner.to_owned(), |field| format!("{owner}.{}", field.name));
    Some(format!(
        "`{}` accepts no sample value, so generated types have `{}` and the later fields as optional: {DERIVE}",
        printable(&part),
        printable(&uncertain.name)
    ))
}

fn about_raw_value(place: &str) -> String {
    format!("`{}` is a `RawValue`, which only JSON can carry: use `serde_json::Value` or `String`", printable(place))
}

/// A type has its full path as its name only if an earlier one has taken the short name.
fn about_shared_name(path: &str) -> String {
    let name = printable(&short_name(path));
    let path = printable(path);
    format!(
        "another type has the name of `{path}`, so the order of the methods decides which one is `{name}` in generated \
         code: rename one, for example with `#[serde(rename = \"…\")]`"
    )
}

fn about_unchecked(part: &str) -> String {
    format!(
        "the description of `{}` may be wrong, because the type refuses the values that its JSON Schema describes: \
         give each field with `with`, `serialize_with` or `deserialize_with` a `#[schemars(with = \"…\")]`",
        printable(part)
    )
}

fn about_opaque(name: &str, place: &str) -> String {
    if is_nameless(name) {
        return format!("the type of `{}` is not described: {DERIVE}", printable(place));
    }
    let explained = Flaw::ALL.iter().find_map(|flaw| Some((name.strip_suffix(flaw.qualifier())?, flaw.remedy())));
    let (name, remedy) = explained.unwrap_or((name, DERIVE));
    format!("`{}` is not described: {remedy}", printable(name))
}

/// Returns whether the name of an opaque type is none that the user has written.
pub(crate) fn is_nameless(name: &str) -> bool {
    name == UNREACHED || name.contains(DESERIALIZE_WITH)
}

/// The type that serde derives for a field with `deserialize_with`.
const DESERIALIZE_WITH: &str = "__DeserializeWith";

/// The name that serde_json's `RawValue` gives itself.
const RAW_VALUE: &str = "$serde_json::private::RawValue";

const DERIVE: &str = "add `#[derive(schemars::JsonSchema)]` to the type and to the types that contain it, and enable \
    the feature `schemars` of rpcnet. If another crate defines the type, derive it for a copy of the definition, and \
    name the copy in `#[schemars(with = \"…\")]` or `rpcnet::reflection::DescribedAs`";

/// Why a part is opaque although no derive is missing. Lock files keep it as a qualifier after the part's name.
#[derive(Clone, Copy)]
pub(crate) enum Flaw {
    WrittenDifferently,
    MissingInSchema,
    SeveralKinds,
}

impl Flaw {
    const ALL: [Self; 3] = [Self::WrittenDifferently, Self::MissingInSchema, Self::SeveralKinds];

    fn qualifier(self) -> &'static str {
        match self {
            Self::WrittenDifferently => " (written differently)",
            Self::MissingInSchema => " (missing in its schema)",
            Self::SeveralKinds => " (of several kinds)",
        }
    }

    fn reason(self) -> &'static str {
        match self {
            Self::WrittenDifferently => "it is written in another form than it is read",
            Self::MissingInSchema => "its JSON Schema lacks it",
            Self::SeveralKinds => "its JSON Schema allows several kinds of values",
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Self::WrittenDifferently => {
                "it is written in another form than it is read or declared; use a type or a `#[serde(with = \"…\")]` \
                 that has one form, and give `#[schemars(with = \"…\")]` the same one"
            }
            Self::MissingInSchema => "the type reads this field, but its JSON Schema lacks it; add it to that schema",
            Self::SeveralKinds => {
                "its JSON Schema allows several kinds of values; name the type that is written in \
                 `#[schemars(with = \"…\")]`"
            }
        }
    }

    /// Returns the opaque type for the part with this name.
    pub(crate) fn at(self, part: &str) -> Type {
        Type::Opaque { name: format!("{part}{}", self.qualifier()), reason: self.reason().to_owned() }
    }

    pub(crate) fn marks(self, ty: &Type) -> bool {
        matches!(ty, Type::Opaque { name, .. } if name.ends_with(self.qualifier()))
    }
}

impl Type {
    /// Returns the type that accepts all values.
    pub(crate) fn any_value() -> Self {
        Self::Opaque { name: ANY_VALUE.to_owned(), reason: "it accepts any value".to_owned() }
    }

    /// Returns whether this is `serde_json::Value`, which accepts all values.
    pub fn is_any_value(&self) -> bool {
        matches!(self, Self::Opaque { name, .. } if name == ANY_VALUE)
    }
}

/// The name of the opaque type that accepts all values.
const ANY_VALUE: &str = "Value";

/// The name of an opaque type that tracing cannot reach.
pub(crate) const UNREACHED: &str = "?";
