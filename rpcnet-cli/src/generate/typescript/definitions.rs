//! Translates types into TypeScript's types, and into expressions for their codecs.

use std::collections::{BTreeMap, BTreeSet};

use rpcnet_schema::{
    EnumRepresentation, Field, Fields, Native, OTHER_VARIANTS, Primitive, Type, TypeDefinition, Variant,
};

use super::{
    syntax::{block, comment, indent, literal, property},
    times::{self, Usage},
};
use crate::generate::{
    arrays::{NumberLists, element_name},
    input::Input,
    names::Scope,
};

/// A type in TypeScript, and its codec.
pub(super) struct Typed {
    pub(super) ty: String,
    pub(super) codec: String,
}

impl Typed {
    pub(super) fn new(ty: impl Into<String>, codec: impl Into<String>) -> Self {
        Self { ty: ty.into(), codec: codec.into() }
    }
}

/// The names of the structs and enums of a module.
pub(super) struct Names<'a> {
    /// The identifiers of each type and of its codec.
    identifiers: BTreeMap<&'a str, (String, String)>,
    /// The types that have a parameter for the form of their times.
    with_times: BTreeSet<&'a str>,
}

impl<'a> Names<'a> {
    pub(super) fn new(input: &'a Input, scope: &mut Scope) -> Self {
        let definitions = &input.types.types;
        let names: Vec<_> = definitions.keys().map(|name| (name.as_str(), scope.add(name, input))).collect();
        let with_codec = |(name, ty): (&'a str, String)| (name, (ty.clone(), scope.add(&format!("{ty}Codec"), input)));
        let is_shown = |name: &str| definitions.get(name).is_some_and(|definition| !is_hidden(definition));
        Self {
            identifiers: names.into_iter().map(with_codec).collect(),
            with_times: times::containing_types(&input.types, is_shown),
        }
    }
}

/// Translates the types of a module for one usage.
#[derive(Clone, Copy)]
pub(super) struct Types<'a> {
    pub(super) input: &'a Input,
    names: &'a Names<'a>,
    usage: Usage,
}

const BYTE: Type = Type::Primitive(Primitive::U8);

/// The value of `codec.UNKNOWN`.
const UNKNOWN_TAG: &str = "(unknown)";

impl<'a> Types<'a> {
    /// Returns the translation for received values.
    pub(super) fn new(input: &'a Input, names: &'a Names<'a>) -> Self {
        Self { input, names, usage: Usage::Received }
    }

    /// Returns the translation for values that a program sends.
    pub(super) fn sent(self) -> Self {
        Self { usage: Usage::Sent, ..self }
    }

    /// Returns the declarations of all types and their codecs.
    pub(super) fn declarations(&self) -> Result<String, String> {
        let declare = |(name, (ty, codec)): (&&str, &(String, String))| {
            let typed = Self { usage: Usage::Declared, ..*self }.definition(name);
            let parameter = if self.names.with_times.contains(name) { times::PARAMETER } else { "" };
            let typed = typed.map_err(|problem| format!("cannot generate `{name}`: {problem}"))?;
            let documentation = comment(self.input.types.type_documentation.get(*name).map_or("", |text| text));
            let declaration = match self.input.types.types.get(*name) {
                Some(TypeDefinition::Struct(Fields::Named(fields))) if !fields.is_empty() => {
                    format!("interface {ty}{parameter} {}", typed.ty)
                }
                _ => {
                    format!("type {ty}{parameter} ={}{};", if typed.ty.starts_with('\n') { "" } else { " " }, typed.ty)
                }
            };
            let codec = format!("const {codec}: rpcnet.Codec<{ty}> = codec.lazy<{ty}>(() => {});", typed.codec);
            Ok(format!("\n{documentation}export {declaration}\nexport {codec}\n"))
        };
        self.names.identifiers.iter().map(declare).collect()
    }

    fn definition_of(&self, ty: &'a Type) -> Option<&'a TypeDefinition> {
        self.input.types.resolved_definition(ty)
    }

    fn resolve(&self, ty: &'a Type) -> &'a Type {
        self.input.types.resolve(ty)
    }

    /// Returns whether a type becomes `unknown`.
    pub(super) fn is_opaque(&self, ty: &'a Type) -> bool {
        matches!(self.resolve(ty), Type::Opaque { .. }) || self.definition_of(ty).is_some_and(is_hidden)
    }

    fn is_time(&self, ty: &Type) -> bool {
        self.input.types.native(ty).and_then(times::kind).is_some()
    }

    /// Returns whether a value of the type can be nil on the wire.
    pub(super) fn can_be_nil(&self, ty: &'a Type) -> bool {
        self.is_opaque(ty) || self.input.types.can_be_nil(ty)
    }

    pub(super) fn of(&self, ty: &'a Type) -> Result<Typed, String> {
        let plain = self.of_structure(ty)?;
        let Some(native) = self.input.types.native(ty) else { return Ok(plain) };
        let codec = &plain.codec;
        Ok(match (native, times::kind(native)) {
            (Native::Url, _) => Typed::new("globalThis.URL", format!("codec.receiving(codec.url, {codec})")),
            (Native::SystemTime, Some(kind)) => Typed::new(self.usage.time(kind), format!("codec.sinceEpoch({codec})")),
            (_, Some(kind)) => Typed::new(self.usage.time(kind), format!("codec.accepting(codec.{kind}, {codec})")),
            (_, None) => plain,
        })
    }

    fn of_structure(&self, ty: &'a Type) -> Result<Typed, String> {
        let list = |element: &'a Type, length: String| -> Result<Typed, String> {
            let Typed { ty, codec } = self.of(element)?;
            let ty = if matches!(element, Type::Optional(_)) { format!("({ty})") } else { ty };
            Ok(Typed::new(format!("{ty}[]"), format!("codec.list({codec}{length})")))
        };
        Ok(match ty {
            Type::Primitive(primitive) => of_primitive(*primitive)?,
            Type::Text(_) => of_primitive(Primitive::Str)?,
            Type::TensorOf(element) => {
                let big = if is_bigint(*element) { "Big" } else { "" };
                let array = format!("globalThis.{big}{}Array", element_name(*element).ok_or(UNSUPPORTED)?);
                Typed::new(format!("rpcnet.Tensor<rpcnet.View<{array}>>"), format!("_tensor(\"{element}\")"))
            }
            Type::Binary => Typed::new("rpcnet.Bytes", "codec.buffer"),
            Type::List(element) if **element == BYTE => Typed::new("rpcnet.Bytes", "codec.bytes"),
            Type::Set(element) => {
                let plain = if **element == BYTE { "codec.bytes".into() } else { list(element, String::new())?.codec };
                let Typed { ty, codec } = self.of(element)?;
                Typed::new(format!("globalThis.Set<{ty}>"), format!("codec.receiving(codec.set({codec}), {plain})"))
            }
            Type::List(element) => list(element, String::new())?,
            Type::Array(element, length) => list(element, format!(", {length}"))?,
            Type::Optional(content) if self.is_opaque(content) => opaque(),
            Type::Optional(content) => match (self.of(content)?, self.can_be_nil(content)) {
                (Typed { ty, codec }, false) => Typed::new(format!("{ty} | null"), format!("codec.option({codec})")),
                (Typed { ty, codec }, true) => {
                    Typed::new(format!("{{ some: {ty} }} | null"), format!("codec.nestedOption({codec})"))
                }
            },
            Type::Tuple(elements) => self.tuple(elements)?,
            Type::Map(key, value) => {
                let key = self.of(key)?;
                let value = self.of(value)?;
                let codec = format!("codec.map({}, {})", key.codec, value.codec);
                Typed::new(format!("Map<{}, {}>", key.ty, value.ty), codec)
            }
            Type::Named(name) => {
                let (ty, codec) =
                    self.names.identifiers.get(&**name).ok_or_else(|| format!("`{name}` is not defined"))?;
                let argument = if self.names.with_times.contains(&**name) { self.usage.argument() } else { "" };
                Typed::new(format!("{ty}{argument}"), codec)
            }
            Type::Opaque { .. } => opaque(),
            _ => return Err(UNSUPPORTED.into()),
        })
    }

    fn tuple(&self, elements: &'a [Type]) -> Result<Typed, String> {
        let typed = elements.iter().map(|element| self.of(element).map(|typed| (typed.ty, typed.codec)));
        let (types, codecs): (Vec<_>, Vec<_>) = typed.collect::<Result<_, _>>()?;
        Ok(Typed::new(format!("[{}]", types.join(", ")), format!("codec.tuple({})", codecs.join(", "))))
    }

    /// Translates named fields. `unknown` is the second argument of `codec.struct`, if there is one.
    pub(super) fn object(&self, fields: &'a [Field], unknown: Option<&str>) -> Result<Typed, String> {
        let mut properties = Vec::new();
        let mut members = Vec::new();
        let mut names = BTreeSet::new();
        for field in fields {
            if !names.insert(&field.name) {
                return Err(format!("two fields have the name `{}`: rename one", field.name));
            }
            let Typed { ty, codec } = self.of(&field.ty)?;
            let is_single_option = matches!(&field.ty, Type::Optional(value) if !self.can_be_nil(value));
            let is_clearable = field.distinguishes_null && is_single_option;
            let codec = if is_clearable { format!("codec.clearable({codec})") } else { codec };
            let optional = field.optional || field.uncertain;
            properties.push(declaration(field, &ty));
            let flags = [("optional", optional), ("omitted", field.omitted), ("flattened", field.flattened)];
            let mut flags: Vec<_> =
                flags.iter().filter(|flag| flag.1).map(|flag| format!(", {}: true", flag.0)).collect();
            let aliases: Vec<_> = field.aliases.iter().map(|alias| literal(alias)).collect();
            flags.extend((!aliases.is_empty()).then(|| format!(", aliases: [{}]", aliases.join(", "))));
            // A flattened map takes all entries that are left.
            let takes_all =
                matches!(self.resolve(field.ty.without_options()), Type::Map(..)) || self.is_opaque(&field.ty);
            let order = if field.flattened { 1 + u8::from(takes_all) } else { 0 };
            members.push((order, member(&field.name, field.written_as.as_deref(), Some(&codec), &flags.concat())));
        }
        if members.iter().filter(|(order, _)| *order == 2).count() > 1 {
            return Err("the entries of two flattened maps cannot be told apart: remove one `flatten`".into());
        }
        members.sort_by_key(|(order, _)| *order);
        let unknown = unknown.or(fields.iter().any(|field| field.denies_unknown).then_some("denied"));
        let unknown = unknown.map(|unknown| format!(", {}", literal(unknown))).unwrap_or_default();
        let members = block("[", members.into_iter().map(|(_, member)| member), "]");
        let ty = if fields.is_empty() { "object".to_owned() } else { block("{", properties, "}") };
        Ok(Typed::new(ty, format!("codec.struct({members}{unknown})")))
    }

    /// Returns the type of a client's arguments. `alternative` returns a further type for an argument.
    pub(super) fn widened(
        &self,
        arguments: &'a [Field],
        alternative: fn(&Self, &'a Type) -> Option<String>,
    ) -> Result<String, String> {
        if arguments.is_empty() {
            return Ok(NO_ARGUMENTS.into());
        }
        let mut properties = Vec::new();
        for argument in arguments {
            let mut alternatives = vec![self.of(&argument.ty)?.ty];
            alternatives.extend(alternative(self, &argument.ty));
            properties.push(declaration(argument, &alternatives.join(" | ")));
        }
        Ok(block("{", properties, "}"))
    }

    /// Returns the type of the typed arrays that can be sent as a list of numbers.
    pub(super) fn typed_arrays(&self, ty: &Type) -> Option<String> {
        let NumberLists { element, rank } = NumberLists::of(&self.input.types, ty)?;
        let array = if is_bigint(element) { "BigIntArray" } else { "NumberArray" };
        Some(format!("rpcnet.{array}{}", "[]".repeat(rank - 1)))
    }

    /// Returns the type that can also be sent as bytes or as a list of numbers.
    pub(super) fn arrays_or_buffer(&self, ty: &'a Type) -> Option<String> {
        let content = if let Type::Optional(content) = ty { content } else { ty };
        self.typed_arrays(ty).or_else(|| self.is_bytes(content).then(|| "globalThis.ArrayBuffer".into()))
    }

    pub(super) fn is_bytes(&self, ty: &'a Type) -> bool {
        match self.resolve(ty) {
            Type::List(element) => **element == BYTE,
            other => *other == Type::Binary,
        }
    }

    /// Returns `None` if there are no fields.
    fn fields(&self, fields: &'a Fields) -> Result<Option<Typed>, String> {
        match fields {
            Fields::Unit => Ok(None),
            Fields::Newtype(ty) => self.of(ty).map(Some),
            Fields::Tuple(types) => self.tuple(types).map(Some),
            Fields::Named(fields) => self.object(fields, None).map(Some),
            _ => Err(UNSUPPORTED.into()),
        }
    }

    fn definition(&self, name: &str) -> Result<Typed, String> {
        let values = self.input.types.type_details.get(name).map_or(&[][..], |details| &details.values);
        // Larger integers are a `bigint`.
        let is_small = |value: &i64| i32::try_from(*value).is_ok();
        match self.input.types.types.get(name) {
            Some(definition) if is_hidden(definition) => Ok(opaque()),
            Some(_) if !values.is_empty() && values.iter().all(is_small) => {
                let alternatives: Vec<_> = values.iter().map(i64::to_string).collect();
                Ok(Typed::new(alternatives.join(" | "), format!("codec.oneOf({values:?})")))
            }
            Some(TypeDefinition::Struct(fields)) => {
                self.fields(fields)?.map_or_else(|| of_primitive(Primitive::Unit), Ok)
            }
            Some(TypeDefinition::Enum { tagging, variants }) => self.enumeration(tagging, variants),
            _ => Err(UNSUPPORTED.into()),
        }
    }

    fn enumeration(&self, tagging: &EnumRepresentation, variants: &'a [Variant]) -> Result<Typed, String> {
        let is_plain = variants.iter().all(|variant| variant.fields == Fields::Unit);
        let (tag, content, function) = match tagging {
            EnumRepresentation::External => ((!is_plain).then_some("tag"), Some("value"), "external(".to_owned()),
            EnumRepresentation::Internal(tag) => (Some(&**tag), None, format!("withTag([{}], ", literal(tag))),
            EnumRepresentation::Adjacent(tag, content) => {
                (Some(&**tag), Some(&**content), format!("withTag([{}, {}], ", literal(tag), literal(content)))
            }
            EnumRepresentation::Untagged => {
                self.input.check_untagged(variants)?;
                (Some("tag"), Some("value"), "untagged(".to_owned())
            }
            _ => return Err(UNSUPPORTED.into()),
        };
        let mut alternatives = String::new();
        let mut members = Vec::new();
        let mut accepts_other = "";
        for variant in variants {
            let is_other = variant.name == OTHER_VARIANTS;
            let data = match (content, tag) {
                (None, Some(tag)) => self.beside_tag(&variant.fields, tag)?,
                _ => self.fields(&variant.fields)?,
            };
            let name = literal(if is_other { UNKNOWN_TAG } else { &variant.name });
            let alternative = match (tag.map(property), content.map(property), &data) {
                (None, ..) => name,
                (Some(tag), _, None) => format!("{{ {tag}: {name} }}"),
                (Some(tag), None, Some(data)) => format!("({{ {tag}: {name} }} & {})", data.ty),
                (Some(tag), Some(content), Some(data)) => format!("{{ {tag}: {name}; {content}: {} }}", data.ty),
            };
            alternatives.extend(["\n", &indent(&format!("{}| {alternative}", comment(&variant.documentation)))]);
            if is_other {
                accepts_other = ", true";
            } else {
                let codec = data.as_ref().map(|data| &*data.codec);
                members.push(member(&variant.name, variant.written_as.as_deref(), codec, ""));
            }
        }
        let ty = if variants.is_empty() { "never".to_owned() } else { alternatives };
        Ok(Typed::new(ty, format!("codec.{function}{}{accepts_other})", block("[", members, "]"))))
    }

    /// Translates the data of a variant whose entries stand beside the tag. Data other than a struct is in `value`.
    fn beside_tag(&self, fields: &'a Fields, tag: &str) -> Result<Option<Typed>, String> {
        let Fields::Newtype(ty) = fields else { return self.fields(fields) };
        match (self.resolve(ty), self.definition_of(ty)) {
            (resolved, Some(TypeDefinition::Struct(Fields::Named(_)))) if !self.is_time(resolved) => {
                self.fields(fields)
            }
            (Type::Primitive(Primitive::Unit), _) | (_, Some(TypeDefinition::Struct(Fields::Unit))) => Ok(None),
            _ => {
                let Typed { ty, codec } = self.of(ty)?;
                let name = if tag == "value" { "data" } else { "value" };
                let member = member(name, None, Some(&codec), ", flattened: true");
                Ok(Some(Typed::new(format!("{{ {name}: {ty} }}"), format!("codec.struct([{member}])"))))
            }
        }
    }
}

/// The arguments of a method without any. This refuses options that are passed in their place.
pub(super) const NO_ARGUMENTS: &str = "Record<string, never>";

const UNSUPPORTED: &str = "it has a type that this version cannot translate: update `rpcnet`";

/// Returns whether a part of the definition itself is not described.
fn is_hidden(definition: &TypeDefinition) -> bool {
    match definition {
        TypeDefinition::Enum { variants, .. } => variants.iter().any(|variant| variant.fields == Fields::Opaque),
        other => *other == TypeDefinition::Struct(Fields::Opaque),
    }
}

fn opaque() -> Typed {
    Typed::new("unknown", "codec.json")
}

fn is_bigint(element: Primitive) -> bool {
    matches!(element, Primitive::I64 | Primitive::U64)
}

/// Returns the property for a field in the type of an object.
fn declaration(field: &Field, ty: &str) -> String {
    let mark = if field.optional || field.uncertain || field.omitted { "?" } else { "" };
    format!("{}{}{mark}: {ty};", comment(&field.documentation), property(&field.name))
}

/// Returns the description of a field or variant for a codec.
fn member(name: &str, written_as: Option<&str>, codec: Option<&str>, flags: &str) -> String {
    let written_as = written_as.map(|name| format!(", writtenAs: {}", literal(name))).unwrap_or_default();
    let codec = codec.map(|codec| format!(", codec: {codec}")).unwrap_or_default();
    format!("{{ name: {}{written_as}{codec}{flags} }},", literal(name))
}

fn of_primitive(primitive: Primitive) -> Result<Typed, String> {
    use Primitive::{Bool, Char, F32, F64, I8, I16, I32, I64, I128, Str, U8, U16, U32, U64, U128, Unit};
    let ty = match primitive {
        Bool => "boolean",
        I8 | I16 | I32 | U8 | U16 | U32 | F32 | F64 => "number",
        I64 | I128 | U64 | U128 => "bigint",
        Char | Str => "string",
        Unit => "null",
        _ => return Err(UNSUPPORTED.into()),
    };
    let name = if primitive == Str { "string".to_owned() } else { format!("{primitive:?}").to_lowercase() };
    Ok(Typed::new(ty, format!("codec.{name}")))
}
