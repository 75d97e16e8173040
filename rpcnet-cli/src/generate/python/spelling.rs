//! Writes the annotations and the codecs of types.

use rpcnet_schema::{Field, Native, Primitive, Type};

use super::{Module, arrays, has_default, shapes, text};

/// A type in Python: its annotation, and the expression for its codec.
pub(super) struct Spelling {
    pub(super) annotation: String,
    pub(super) codec: String,
}

impl Spelling {
    fn new(annotation: impl Into<String>, codec: impl Into<String>) -> Self {
        Self { annotation: annotation.into(), codec: codec.into() }
    }
}

/// A field or an argument in Python.
pub(super) struct Member {
    /// The annotation of received values, and a `codec.Field`.
    pub(super) spelling: Spelling,
    /// The annotation of the arrays that can be sent as well.
    pub(super) arrays: Option<String>,
}

impl Member {
    /// Returns the annotation of all values that can be sent.
    pub(super) fn accepted(&self) -> String {
        let own = &self.spelling.annotation;
        self.arrays.as_ref().map_or_else(|| own.clone(), |arrays| format!("{arrays} | {own}"))
    }
}

impl<'a> Module<'a> {
    fn builtin(&self, name: &str) -> String {
        if self.hidden.contains(name) { format!("builtins.{name}") } else { name.to_owned() }
    }

    pub(super) fn spell(&self, ty: &Type) -> Result<Spelling, String> {
        let types = &self.input.types;
        let plain = self.spell_structure(ty)?;
        // The standard library has no class that keeps a URL unchanged, so it arrives as text.
        if types.native(ty) == Some(Native::Url) {
            return Ok(Spelling::new(plain.annotation, "codec.native(codec.URL, codec.STR)"));
        }
        let Some((annotation, kind)) = types.native(ty).and_then(native_names) else { return Ok(plain) };
        Ok(Spelling::new(annotation, format!("codec.native(codec.{kind}, {}, is_received=True)", plain.codec)))
    }

    fn spell_structure(&self, ty: &Type) -> Result<Spelling, String> {
        let plain = |builtin, codec: &str| Spelling::new(self.builtin(builtin), format!("codec.{codec}"));
        Ok(match ty {
            // An opaque value has `None` and `Some(None)` already.
            Type::Optional(inner) if self.input.types.is_opaque(inner) => plain("object", "OPAQUE"),
            Type::Optional(inner) => {
                let Spelling { annotation, codec } = self.present(inner)?;
                Spelling::new(format!("{annotation} | None"), format!("codec.option({codec})"))
            }
            Type::Opaque { .. } => plain("object", "OPAQUE"),
            Type::Primitive(Primitive::Unit) => Spelling::new("None", "codec.UNIT"),
            Type::Primitive(Primitive::Bool) => plain("bool", "BOOL"),
            Type::Primitive(Primitive::Char) => plain("str", "CHAR"),
            _ if ty.is_text_or_number() => plain("str", "STR_OR_NUMBER"),
            Type::Primitive(Primitive::Str) | Type::Text(_) => plain("str", "STR"),
            Type::Primitive(number @ (Primitive::F32 | Primitive::F64)) => plain("float", &format!("{number:?}")),
            Type::Primitive(integer) => plain("int", &format!("{integer:?}")),
            Type::Binary => plain("bytes", "BUFFER"),
            _ if shapes::is_binary(ty) => plain("bytes", "BINARY"),
            Type::List(item) | Type::Array(item, _) => {
                let Spelling { annotation, codec } = self.spell(item)?;
                let length = if let Type::Array(_, length) = ty { format!(", {length}") } else { String::new() };
                let list = self.builtin("list");
                Spelling::new(format!("{list}[{annotation}]"), format!("codec.list_of({codec}{length})"))
            }
            Type::TensorOf(element) => {
                Spelling::new(arrays::tensor_annotation(*element)?, format!("codec.tensor(\"{element}\")"))
            }
            Type::Set(item) => self.spell_set(item)?,
            Type::Tuple(parts) => {
                let Spelling { annotation, codec } = self.spell_all(parts)?;
                let annotation = if parts.is_empty() { "()".into() } else { annotation };
                Spelling::new(format!("{}[{annotation}]", self.builtin("tuple")), format!("codec.tuple_of({codec})"))
            }
            Type::Map(key, value) => {
                let Spelling { annotation, codec } = self.spell_all([&**key, value])?;
                let [dict, list, tuple] = ["dict", "list", "tuple"].map(|name| self.builtin(name));
                match self.shapes.is_hashable(key) {
                    true => Spelling::new(format!("{dict}[{annotation}]"), format!("codec.map_of({codec})")),
                    false => Spelling::new(
                        format!("{list}[{tuple}[{annotation}]]"),
                        format!("codec.map_of({codec}, as_pairs=True)"),
                    ),
                }
            }
            Type::Named(name) => {
                let (class, codec) = self.names.get(&**name).ok_or_else(|| format!("`{name}` is not defined"))?;
                let is_open_enum = self.shapes.is_plain_enum(name) && self.shapes.is_open(name);
                Spelling::new(
                    if is_open_enum { format!("{class} | rpcnet.UnknownVariant") } else { class.clone() },
                    codec,
                )
            }
            _ => return Err(format!("the type `{ty}` is not supported: update rpcnet")),
        })
    }

    fn spell_set(&self, item: &Type) -> Result<Spelling, String> {
        let list = self.spell(&Type::List(Box::new(item.clone())))?;
        if !self.shapes.is_hashable(item) {
            return Ok(list);
        }
        let item = self.spell(item)?;
        let codec = format!("codec.set_of({}, {}, is_received=True)", item.codec, list.codec);
        Ok(Spelling::new(format!("{}[{}]", self.builtin("set"), item.annotation), codec))
    }

    /// Returns the annotations and the codecs of several types, each separated by commas.
    fn spell_all<'t>(&self, types: impl IntoIterator<Item = &'t Type>) -> Result<Spelling, String> {
        let parts = types.into_iter().map(|ty| self.spell(ty).map(|part| (part.annotation, part.codec)));
        let (annotations, codecs): (Vec<_>, Vec<_>) = parts.collect::<Result<_, _>>()?;
        Ok(Spelling::new(annotations.join(", "), codecs.join(", ")))
    }

    /// Spells a type so that none of its values is `None`.
    fn present(&self, ty: &Type) -> Result<Spelling, String> {
        let Spelling { annotation, codec } = self.spell(ty)?;
        Ok(match self.shapes.is_nullable(ty) {
            true => Spelling::new(format!("rpcnet.Some[{annotation}]"), format!("codec.wrapped(rpcnet.Some, {codec})")),
            false => Spelling { annotation, codec },
        })
    }

    /// Spells the value of a field, and returns whether `None` stands for a missing entry.
    fn spell_value(&self, field: &Field) -> Result<(Spelling, bool), String> {
        let or_none = |ty| self.present(ty).map(|it| Spelling { annotation: it.annotation + " | None", ..it });
        Ok(match &field.ty {
            Type::Optional(inner) if field.flattened => (or_none(inner)?, true),
            ty @ Type::Optional(_) => (self.spell(ty)?, false),
            // Only Rust knows the default of a field, so `None` leaves it out.
            ty if (field.optional || field.omitted) && !field.flattened => (or_none(ty)?, true),
            ty => (self.spell(ty)?, false),
        })
    }

    pub(super) fn spell_field(&self, attribute: &str, field: &'a Field) -> Result<Member, String> {
        let (Spelling { annotation, codec }, absent_as_none) = self.spell_value(field)?;
        let arrays = self.array_annotation(&field.ty);
        let is_single_option = matches!(&field.ty, Type::Optional(inner) if !self.shapes.is_nullable(inner));
        let mut arguments = vec![text::literal(attribute), text::literal(&field.name), codec];
        arguments.extend(text::flags([
            ("optional", has_default(field)),
            ("absent_as_none", absent_as_none),
            ("omitted", field.omitted && !field.optional),
            ("flattened", field.flattened),
            ("clearable", field.distinguishes_null && is_single_option),
        ]));
        let claims = field.flattened.then(|| self.shapes.claims(&field.ty)).flatten();
        arguments.extend(claims.map(|claims| format!("claims={}", text::list(claims))));
        arguments.extend(text::keyword("written_as", field.written_as.as_ref()));
        arguments.extend((!field.aliases.is_empty()).then(|| format!("aliases={}", text::list(&field.aliases))));
        Ok(Member { spelling: Spelling::new(annotation, format!("codec.Field({})", arguments.join(", "))), arrays })
    }
}

/// Returns the annotation of a native type, and the name of its conversion in the runtime.
fn native_names(native: Native) -> Option<(&'static str, &'static str)> {
    Some(match native {
        Native::Uuid => ("_uuid.UUID", "UUID"),
        Native::Ip => ("_ipaddress.IPv4Address | _ipaddress.IPv6Address", "IP"),
        Native::DateTime => ("_datetime.datetime", "DATETIME"),
        Native::NaiveDateTime => ("_datetime.datetime", "NAIVE_DATETIME"),
        Native::Date => ("_datetime.date", "DATE"),
        Native::Time => ("_datetime.time", "TIME"),
        Native::IsoDuration => ("_datetime.timedelta", "ISO_DURATION"),
        Native::Decimal => ("_decimal.Decimal", "DECIMAL"),
        Native::BigDecimal => ("_decimal.Decimal", "BIG_DECIMAL"),
        Native::Duration => ("_datetime.timedelta", "DURATION"),
        Native::SystemTime => ("_datetime.datetime", "SYSTEM_TIME"),
        _ => return None,
    })
}
