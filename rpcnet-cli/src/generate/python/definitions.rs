//! Writes the classes, aliases and codecs of named types.

use rpcnet_schema::{EnumRepresentation, Field, Fields, Primitive, Type, TypeDefinition, Variant};

use super::{
    Module, Scope, has_default, identifier, other_than,
    shapes::listed,
    spelling::{Member, Spelling},
    text,
};

/// The parts of the module, in the order in which Python must evaluate them.
#[derive(Default)]
struct Sections {
    classes: String,
    aliases: String,
    codecs: String,
}

impl<'a> Module<'a> {
    pub(super) fn definitions(&mut self) -> Result<String, String> {
        let mut out = Sections::default();
        let types = &self.input.types;
        for (name, definition) in &types.types {
            let documentation = types.type_documentation.get(name).map_or("", String::as_str);
            let (class, constant) = self.names[name.as_str()].clone();
            let values = types.type_details.get(name).map_or(&[][..], |details| &details.values);
            let codec = match definition {
                TypeDefinition::Struct(Fields::Named(fields)) => {
                    self.record(&class, documentation, fields, None, &mut out)?
                }
                _ if !values.is_empty() => literal(&class, documentation, values, &mut out),
                TypeDefinition::Struct(fields) => self.alias(&class, documentation, fields, &mut out)?,
                TypeDefinition::Enum { tagging, variants } if !definition.is_opaque() => {
                    self.enumeration(name, documentation, tagging, variants, &mut out)?
                }
                _ => self.alias(&class, documentation, &Fields::Opaque, &mut out)?,
            };
            out.codecs += &format!("{constant}: codec.Codec = codec.lazy(lambda: {codec})\n");
        }
        let rest = [out.aliases, out.codecs].into_iter().filter(|section| !section.is_empty());
        Ok(out.classes + &rest.map(|section| format!("\n\n{section}")).collect::<String>())
    }

    /// Writes a dataclass with named fields, and returns its codec. `variant` is the name of the variant that it is.
    fn record(
        &self,
        class: &str,
        documentation: &str,
        fields: &'a [Field],
        variant: Option<&str>,
        out: &mut Sections,
    ) -> Result<String, String> {
        let attributes = self.attributes(fields);
        let mut body = Body::new(!fields.iter().map(has_default).is_sorted());
        let mut arguments = vec![class.to_owned()];
        let mut tracked = Vec::new();
        for (attribute, field) in attributes.iter().zip(fields) {
            let member = self.spell_field(attribute, field)?;
            body.add(attribute, &member, has_default(field), &field.documentation);
            arguments.push(member.spelling.codec);
            tracked.extend(field.distinguishes_null.then(|| text::literal(attribute)));
        }
        arguments.extend(text::flags([("denies_unknown", fields.iter().any(|field| field.denies_unknown))]));
        if !tracked.is_empty() {
            body.decorators.insert_str(0, &format!("@codec.tracks_unset({})\n", tracked.join(", ")));
        }
        if let Some(variant) = variant {
            body.add_tag(&other_than(&attributes, TAG), variant);
        }
        body.methods = self.comparison(fields.iter().map(|field| &field.ty));
        out.classes += &body.finish(class, documentation);
        Ok(text::call("codec.record", arguments))
    }

    /// Writes another name for the type of unnamed fields, and returns its codec.
    fn alias(&self, name: &str, documentation: &str, fields: &Fields, out: &mut Sections) -> Result<String, String> {
        let Spelling { annotation, codec } = self.spell(&unnamed(fields))?;
        // The quotes defer names that may be defined later.
        let is_deferred = annotation.split([' ', ',', '[', ']']).any(|word| self.classes.contains(word));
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
        variants: &'a [Variant],
        out: &mut Sections,
    ) -> Result<String, String> {
        let class = self.names[name].0.clone();
        let is_open = self.shapes.is_open(name);
        let names: Vec<_> = listed(variants).map(|variant| variant.name.as_str()).collect();
        let mut arguments = Vec::new();
        let mut add = |variant: &Variant, python: &str, codec: Option<String>| {
            let mut parts = vec![text::literal(&variant.name), python.to_owned()];
            parts.extend(codec.into_iter().chain(text::keyword("written_as", variant.written_as.as_ref())));
            arguments.push(format!("codec.Variant({})", parts.join(", ")));
        };
        if self.shapes.is_plain_enum(name) {
            let mut body = String::new();
            let members = Scope::new([]).add_variants(&names, member_name, self.input);
            for (variant, identifier) in listed(variants).zip(members) {
                body += &format!("{identifier} = {}\n", text::literal(&variant.name));
                body += &text::docstring(&variant.documentation);
                add(variant, &format!("{class}.{identifier}"), None);
            }
            out.classes += &text::class(&format!("class {class}(enum.Enum)"), documentation, &body);
        } else {
            let mut classes = Vec::new();
            let pythons = self.scope.add_variants(&names, |name| format!("{class}{}", pascal_case(name)), self.input);
            for (variant, identifier) in listed(variants).zip(pythons) {
                add(variant, &identifier, self.variant(&identifier, tagging, variant, out)?);
                classes.push(identifier);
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
                let checked = self.input.check_untagged(variants);
                checked.map_err(|problem| format!("cannot generate `{name}`: {problem}"))?;
                return Ok(text::call("codec.Untagged", arguments));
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
        variant: &'a Variant,
        out: &mut Sections,
    ) -> Result<Option<String>, String> {
        let is_beside_tag = matches!(tagging, EnumRepresentation::Internal(_));
        let mut body = Body::new(false);
        let codec = match &variant.fields {
            Fields::Named(fields) => {
                return self.record(class, &variant.documentation, fields, Some(&variant.name), out).map(Some);
            }
            Fields::Unit => None,
            // A unit beside a tag has no entries.
            Fields::Newtype(ty) if is_beside_tag && self.input.types.is_unit(ty) => None,
            fields => {
                let ty = unnamed(fields);
                let member = Member { spelling: self.spell(&ty)?, arrays: self.array_annotation(&ty) };
                body.add("value", &member, false, "");
                Some(format!("codec.wrapped({class}, {})", member.spelling.codec))
            }
        };
        body.add_tag(TAG, &variant.name);
        body.methods = self.comparison(variant.fields.parts());
        out.classes += &body.finish(class, &variant.documentation);
        Ok(codec)
    }
}

/// The field with the name of a variant. Without it, libraries such as pydantic would confuse variants with equal fields.
const TAG: &str = "variant";

/// The text of a dataclass.
struct Body {
    decorators: String,
    fields: String,
    methods: &'static str,
    /// The parameters of the constructor, with all the types that can be sent.
    parameters: Vec<String>,
    accepts_arrays: bool,
}

impl Body {
    fn new(is_keyword_only: bool) -> Self {
        Self {
            decorators: format!("@dataclasses.dataclass{}\n", if is_keyword_only { "(kw_only=True)" } else { "" }),
            fields: String::new(),
            methods: "",
            parameters: Vec::from_iter(is_keyword_only.then(|| "*".to_owned())),
            accepts_arrays: false,
        }
    }

    fn add(&mut self, attribute: &str, member: &Member, has_default: bool, documentation: &str) {
        let default = if has_default { " = None" } else { "" };
        let comment = member.arrays.as_ref().map(|arrays| format!("  # Can be sent as {arrays}.")).unwrap_or_default();
        self.fields += &format!("{attribute}: {}{default}{comment}\n", member.spelling.annotation);
        self.fields += &text::docstring(documentation);
        self.parameters.push(format!("{attribute}: {}{default}", member.accepted()));
        self.accepts_arrays |= member.arrays.is_some();
    }

    fn add_tag(&mut self, attribute: &str, variant: &str) {
        let name = text::literal(variant);
        let field = format!("_dataclasses.field(default={name}, repr=False, kw_only=True)");
        self.fields += &format!("{attribute}: _typing.Literal[{name}] = {field}\n");
    }

    fn finish(mut self, class: &str, documentation: &str) -> String {
        if self.accepts_arrays {
            let constructor = format!("def __init__(self, {}) -> None: ...", self.parameters.join(", "));
            self.fields += &format!("\nif _typing.TYPE_CHECKING:\n{}", text::indented(&constructor));
        }
        text::class(&format!("{}class {class}", self.decorators), documentation, &(self.fields + self.methods))
    }
}

/// Writes the type of an enum that is encoded as an integer, and returns its codec.
fn literal(name: &str, documentation: &str, values: &[i64], out: &mut Sections) -> String {
    out.aliases += &format!("{name}: typing.TypeAlias = typing.Literal{values:?}\n{}", text::docstring(documentation));
    format!("codec.one_of({values:?})")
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
    let mut member = String::from(if name.starts_with('_') { "V" } else { "" });
    let mut previous = '_';
    for c in name.chars() {
        member.extend((c.is_uppercase() && previous.is_lowercase()).then_some('_').into_iter().chain(c.to_uppercase()));
        previous = c;
    }
    member
}
