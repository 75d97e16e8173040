//! Formats descriptions as Rust code.

use std::fmt::{self, Display, Formatter};

use super::description::{
    EnumRepresentation, Field, Fields, MethodDescription, Primitive, ServiceDescription, Type, TypeDefinition, Variant,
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
            definition.format(f, name)?;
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
        let (response, error) = (&self.response, &self.error);
        if self.streams_responses {
            write!(f, ") -> Result<impl Stream<Item = Result<{response}, {error}>>, {error}>;")
        } else {
            write!(f, ") -> Result<{response}, {error}>;")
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
                    EnumRepresentation::Internal(tag) => writeln!(f, "#[serde(tag = {tag:?})]")?,
                    EnumRepresentation::Adjacent(tag, content) => {
                        writeln!(f, "#[serde(tag = {tag:?}, content = {content:?})]")?
                    }
                }
                writeln!(f, "enum {name} {{")?;
                for Variant { name, fields } in variants {
                    write!(f, "{INDENT}{name}")?;
                    fields.format(f, INDENT)?;
                    writeln!(f, ",")?;
                }
                f.write_str("}")
            }
        }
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
                for Field { name, ty, optional, .. } in fields {
                    if *optional && !matches!(ty, Type::Optional(_)) {
                        writeln!(f, "{indent}{INDENT}#[serde(default)]")?;
                    }
                    writeln!(f, "{indent}{INDENT}{name}: {ty},")?;
                }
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
