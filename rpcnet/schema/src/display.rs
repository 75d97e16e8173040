//! Formats descriptions as Rust code.
//!
//! The fingerprint of a service is the hash of the alternate format, `{:#}`, so that format must not change.

use std::fmt::{self, Display, Formatter};

use crate::{
    EnumRepresentation, Field, Fields, MethodDescription, OTHER_VARIANTS, Primitive, ServiceDescription, Type,
    TypeDefinition, Variant,
};

impl Display for ServiceDescription {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        documentation(f, "", &self.documentation)?;
        writeln!(f, "trait {} {{", self.name)?;
        for (index, method) in self.methods.iter().enumerate() {
            if index > 0 {
                writeln!(f)?;
            }
            writeln!(f, "{method}")?;
        }
        f.write_str("}")?;
        for (name, definition) in &self.types {
            f.write_str("\n\n")?;
            documentation(f, "", self.type_documentation.get(name).map_or("", String::as_str))?;
            definition.format(f, name)?;
            if let Some(details) = self.type_details.get(name).filter(|details| !details.values.is_empty()) {
                write!(f, " // One of {:?}.", details.values)?;
            }
        }
        Ok(())
    }
}

impl Display for MethodDescription {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        documentation(f, INDENT, &self.documentation)?;
        let timeout = self.timeout.map(|timeout| format!("timeout = \"{timeout:?}\""));
        let callers = self.allowed_callers.iter().map(|caller| format!("{caller:?}")).collect::<Vec<_>>().join(", ");
        let options = [
            self.idempotent.then(|| "idempotent".to_owned()),
            self.resume.as_ref().map(|argument| format!("resume = {argument}")),
            self.cursor.as_ref().map(|field| format!("cursor = {field}")),
            timeout,
            (!callers.is_empty()).then(|| format!("allow({callers})")),
        ];
        let options: Vec<_> = options.into_iter().flatten().collect();
        if !options.is_empty() {
            writeln!(f, "{INDENT}#[rpc({})]", options.join(", "))?;
        }
        write!(f, "{INDENT}async fn {}(&self", self.name)?;
        self.arguments.iter().try_for_each(|argument| write!(f, ", {}: {}", argument.name, argument.ty))?;
        if let Some(requests) = &self.requests {
            write!(f, ", requests: Streaming<{requests}>")?;
        }
        let response = &self.response;
        let error = &self.error;
        match (self.streams_responses, self.infallible) {
            (true, true) => write!(f, ") -> impl Stream<Item = {response}>;"),
            (true, false) => write!(f, ") -> Result<impl Stream<Item = Result<{response}, {error}>>, {error}>;"),
            (false, true) => write!(f, ") -> {response};"),
            (false, false) => write!(f, ") -> Result<{response}, {error}>;"),
        }
    }
}

impl Display for Type {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Primitive(primitive) => primitive.fmt(f),
            Self::Binary => f.write_str("Bytes"),
            Self::Text(name) | Self::Named(name) => f.write_str(name),
            Self::Optional(ty) => write!(f, "Option<{ty}>"),
            Self::List(ty) => write!(f, "Vec<{ty}>"),
            Self::Set(ty) => write!(f, "Set<{ty}>"),
            Self::TensorOf(element) => write!(f, "Tensor<{element}>"),
            Self::Array(ty, length) => write!(f, "[{ty}; {length}]"),
            Self::Tuple(elements) => tuple(f, elements),
            Self::Map(key, value) => write!(f, "Map<{key}, {value}>"),
            Self::Opaque { name, reason } if reason.is_empty() => write!(f, "{name} /* unknown */"),
            Self::Opaque { name, reason } => write!(f, "{name} /* {reason} */"),
        }
    }
}

impl Display for Primitive {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Str => f.write_str("String"),
            Self::Unit => f.write_str("()"),
            // The other variants are named after their Rust types.
            _ => f.write_str(&format!("{self:?}").to_lowercase()),
        }
    }
}

impl TypeDefinition {
    fn format(&self, f: &mut Formatter<'_>, name: &str) -> fmt::Result {
        match self {
            Self::Struct(fields) => {
                write!(f, "struct {name}")?;
                fields.format(f, "")?;
                if matches!(fields, Fields::Named(_)) { Ok(()) } else { f.write_str(";") }
            }
            Self::Enum { tagging, variants } => {
                match tagging {
                    EnumRepresentation::External => {}
                    EnumRepresentation::Untagged => writeln!(f, "#[serde(untagged)]")?,
                    EnumRepresentation::Internal(tag) => writeln!(f, "#[serde(tag = {tag:?})]")?,
                    EnumRepresentation::Adjacent(tag, content) => {
                        writeln!(f, "#[serde(tag = {tag:?}, content = {content:?})]")?
                    }
                }
                writeln!(f, "enum {name} {{")?;
                variants.iter().try_for_each(|variant| variant.format(f))?;
                f.write_str("}")
            }
        }
    }
}

impl Variant {
    fn format(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.name == OTHER_VARIANTS && !f.alternate() {
            let unknown = if self.fields == Fields::Opaque { "The variants are unknown. " } else { "" };
            return writeln!(f, "{INDENT}// {unknown}Other names are accepted, because of `#[serde(other)]`.");
        }
        documentation(f, INDENT, &self.documentation)?;
        attributes(f, INDENT, [renaming(self.written_as.as_deref())])?;
        write!(f, "{INDENT}{}", self.name)?;
        self.fields.format(f, INDENT)?;
        writeln!(f, ",")
    }
}

impl Field {
    fn format(&self, f: &mut Formatter<'_>, indent: &str) -> fmt::Result {
        let Self { name, ty, .. } = self;
        documentation(f, indent, &self.documentation)?;
        let has_default = self.optional && !self.flattened && !matches!(ty, Type::Optional(_));
        let options = [
            has_default.then(|| "default".to_owned()),
            self.flattened.then(|| "flatten".to_owned()),
            renaming(self.written_as.as_deref()),
            self.omitted.then(|| "skip_serializing_if = \"…\"".to_owned()),
        ];
        attributes(f, indent, options)?;
        writeln!(f, "{indent}{name}: {ty},")
    }
}

impl Fields {
    fn format(&self, f: &mut Formatter<'_>, indent: &str) -> fmt::Result {
        match self {
            Self::Unit => Ok(()),
            Self::Newtype(ty) => write!(f, "({ty})"),
            Self::Tuple(elements) => tuple(f, elements),
            Self::Named(fields) => {
                writeln!(f, " {{")?;
                fields.iter().try_for_each(|field| field.format(f, &format!("{indent}{INDENT}")))?;
                write!(f, "{indent}}}")
            }
            Self::Opaque => f.write_str(" { /* unknown */ }"),
        }
    }
}

const INDENT: &str = "    ";

fn tuple(f: &mut Formatter<'_>, elements: &[Type]) -> fmt::Result {
    let names: Vec<_> = elements.iter().map(Type::to_string).collect();
    // `(T,)` is a tuple, and `(T)` is not.
    write!(f, "({}{})", names.join(", "), if names.len() == 1 { "," } else { "" })
}

fn documentation(f: &mut Formatter<'_>, indent: &str, text: &str) -> fmt::Result {
    text.lines().try_for_each(|line| writeln!(f, "{}", format!("{indent}/// {line}").trim_end()))
}

fn renaming(written_as: Option<&str>) -> Option<String> {
    written_as.map(|name| format!("rename(serialize = {name:?})"))
}

/// Writes a line with serde's attribute, if there are any options.
fn attributes(f: &mut Formatter<'_>, indent: &str, options: impl IntoIterator<Item = Option<String>>) -> fmt::Result {
    let options: Vec<_> = options.into_iter().flatten().collect();
    if options.is_empty() { Ok(()) } else { writeln!(f, "{indent}#[serde({})]", options.join(", ")) }
}
