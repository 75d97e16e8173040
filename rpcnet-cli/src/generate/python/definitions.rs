//! Writes the classes, aliases and codecs of named types.

use rpcnet::reflection::{
    EnumRepresentation, Field, Fields, Primitive, ServiceDescription, Type, TypeDefinition, Variant,
};

use super::{
    Module, Scope, Spelling, has_default, identifier,
    shapes::{is_opaque, listed},
    text,
};

/// The parts of the module, in the order in which Python must evaluate them.
#[derive(Default)]
struct Sections {
    classes: String,
    aliases: String,
    codecs: String,
}

impl Module<'_> {
    pub(super) fn definitions(&mut self, services: &[ServiceDescription]) -> Result<String, String> {
        let mut out = Sections::default();
        for (name, definition) in self.shapes.0.clone() {
            let documentation = services.iter().find_map(|service| service.type_documentation.get(name));
            let documentation = documentation.map_or("", String::as_str);
            let (class, constant) = self.names[name].clone();
            let codec = match definition {
                TypeDefinition::Struct(Fields::Named(fields)) => {
                    self.record(&class, documentation, fields, &mut out)?
                }
                TypeDefinition::Struct(fields) => self.alias(&class, documentation, fields, &mut out)?,
                TypeDefinition::Enum { tagging, variants } if !is_opaque(definition) => {
                    self.enumeration(name, documentation, tagging, variants, &mut out)?
                }
                _ => self.alias(&class, documentation, &Fields::Opaque, &mut out)?,
            };
            out.codecs += &format!("{constant}: codec.Codec = codec.lazy(lambda: {codec})\n");
        }
        let rest = [out.aliases, out.codecs].into_iter().filter(|section| !section.is_empty());
        Ok(out.classes + &rest.map(|section| format!("\n\n{section}")).collect::<String>())
    }

    /// Writes a dataclass with named fields, and returns its codec.
    fn record(&self, class: &str, documentation: &str, fields: &[Field], out: &mut Sections) -> Result<String, String> {
        let (mut body, mut arguments) = (String::new(), vec![class.to_owned()]);
        for (attribute, field) in self.attributes(fields).iter().zip(fields) {
            let Spelling { annotation, codec } = self.spell_field(attribute, field)?;
            let default = if has_default(field) { " = None" } else { "" };
            body += &format!("{attribute}: {annotation}{default}\n{}", text::docstring(&field.documentation));
            arguments.push(codec);
        }
        arguments.extend(text::flags([("denies_unknown", fields.iter().any(|field| field.denies_unknown))]));
        let options = if fields.iter().map(has_default).is_sorted() { "" } else { "(kw_only=True)" };
        out.classes += &text::class(&format!("@dataclasses.dataclass{options}\nclass {class}"), documentation, &body);
        Ok(text::call("codec.record", arguments))
    }

    /// Writes another name for the type of unnamed fields, and returns its codec.
    fn alias(&self, name: &str, documentation: &str, fields: &Fields, out: &mut Sections) -> Result<String, String> {
        let Spelling { annotation, codec } = self.spell(&unnamed(fields))?;
        // The quotes defer names that may be defined later.
        let is_named = |word| self.names.values().any(|(class, _)| class == word);
        let is_deferred = annotation.split([' ', ',', '[', ']']).any(is_named);
        let annotation = if is_deferred { format!("\"{annotation}\"") } else { annotation };
        out.aliases += &format!("{name}: typing.TypeAlias = {annotation}\n{}", text::docstring(documentation));
        Ok(codec)
    }

    /// Writes an enum, and returns its codec.
    fn enumeration(
        &mut self,
        name: &str,
        documentation: &str,
        tagging: &EnumRepresentation,
        variants: &[Variant],
        out: &mut Sections,
    ) -> Result<String, String> {
        let (class, is_open) = (self.names[name].0.clone(), self.shapes.is_open(name));
        let mut arguments = Vec::new();
        let mut add = |variant: &Variant, python: &str, codec: Option<String>| {
            let mut parts = vec![text::literal(&variant.name), python.to_owned()];
            parts.extend(codec.into_iter().chain(text::keyword("written_as", variant.written_as.as_ref())));
            arguments.push(format!("codec.Variant({})", parts.join(", ")));
        };
        if self.shapes.is_plain_enum(name) {
            let (mut members, mut body) = (Scope::new([]), String::new());
            for variant in listed(variants) {
                let member = members.add(&member_name(&variant.name));
                body += &format!("{member} = {}\n", text::literal(&variant.name));
                body += &text::docstring(&variant.documentation);
                add(variant, &format!("{class}.{member}"), None);
            }
            out.classes += &text::class(&format!("class {class}(enum.Enum)"), documentation, &body);
        } else {
            let mut classes = Vec::new();
            for variant in listed(variants) {
                let python = self.scope.add(&format!("{class}{}", pascal_case(&variant.name)));
                add(variant, &python, self.variant(&python, tagging, variant, out)?);
                classes.push(python);
            }
            classes.extend(is_open.then(|| "rpcnet.UnknownVariant".into()));
            let union = if classes.is_empty() { "typing.Never".into() } else { classes.join(" | ") };
            out.aliases += &format!("{class}: typing.TypeAlias = {union}\n{}", text::docstring(documentation));
        }
        let (tag, content) = match tagging {
            EnumRepresentation::External => (None, None),
            EnumRepresentation::Internal(tag) => (Some(tag), None),
            EnumRepresentation::Adjacent(tag, content) => (Some(tag), Some(content)),
            EnumRepresentation::Untagged => {
                return self.check_untagged(name, variants).map(|()| text::call("codec.Untagged", arguments));
            }
            _ => return Err(format!("the tagging of `{name}` is not supported: update rpcnet")),
        };
        arguments.extend(text::keyword("tag", tag).into_iter().chain(text::keyword("content", content)));
        arguments.extend(text::flags([("is_open", is_open)]));
        Ok(text::call("codec.Tagged", arguments))
    }

    /// Writes the dataclass of a variant, and returns the codec of its data if it has any.
    fn variant(
        &self,
        class: &str,
        tagging: &EnumRepresentation,
        variant: &Variant,
        out: &mut Sections,
    ) -> Result<Option<String>, String> {
        let (body, codec) = match &variant.fields {
            Fields::Named(fields) => return self.record(class, &variant.documentation, fields, out).map(Some),
            Fields::Unit => (String::new(), None),
            // A unit beside a tag has no entries.
            Fields::Newtype(ty) if matches!(tagging, EnumRepresentation::Internal(_)) && self.shapes.is_unit(ty) => {
                (String::new(), None)
            }
            fields => {
                let Spelling { annotation, codec } = self.spell(&unnamed(fields))?;
                (format!("value: {annotation}"), Some(format!("codec.wrapped({class}, {codec})")))
            }
        };
        out.classes += &text::class(&format!("@dataclasses.dataclass\nclass {class}"), &variant.documentation, &body);
        Ok(codec)
    }

    fn check_untagged(&self, name: &str, variants: &[Variant]) -> Result<(), String> {
        for (index, later) in variants.iter().enumerate() {
            if let Some(earlier) =
                variants[..index].iter().find(|it| self.shapes.may_confuse(&it.fields, &later.fields))
            {
                let (earlier, later) = (&earlier.name, &later.name);
                return Err(format!(
                    "Python cannot tell `{later}` from `{earlier}` in the untagged enum `{name}`, because only Rust \
                     can check the contents of `{earlier}`: give the enum a tag"
                ));
            }
        }
        Ok(())
    }
}

/// Returns the type of the value that fields without names have on the wire.
fn unnamed(fields: &Fields) -> Type {
    match fields {
        Fields::Unit => Type::Primitive(Primitive::Unit),
        Fields::Newtype(ty) => ty.clone(),
        Fields::Tuple(types) => Type::Tuple(types.clone()),
        _ => Type::Opaque { name: String::new(), reason: String::new() },
    }
}

/// Turns `not_found` into `NotFound`.
pub(super) fn pascal_case(name: &str) -> String {
    let capitalize = |word: &str| -> String {
        word.chars().take(1).flat_map(char::to_uppercase).chain(word.chars().skip(1)).collect()
    };
    identifier(name).split('_').map(capitalize).collect()
}

/// Turns `NotFound` into `NOT_FOUND`. The result starts with a letter, because `enum.Enum` reserves other names.
fn member_name(name: &str) -> String {
    let name = identifier(name);
    let (mut member, mut previous) = (String::from(if name.starts_with('_') { "V" } else { "" }), '_');
    for c in name.chars() {
        member.extend((c.is_uppercase() && previous.is_lowercase()).then_some('_').into_iter().chain(c.to_uppercase()));
        previous = c;
    }
    member
}
