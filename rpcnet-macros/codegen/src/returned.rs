//! Tells from its tokens whether a return type is a `Result`.

use syn::{Path, Type};

use crate::stream;

/// The kind of a return type, or of the items of a returned stream, as far as its tokens show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Returned {
    Result,
    Plain,
    /// Only rustc knows, because the name may be that of an alias.
    Unknown,
}

impl Returned {
    pub(crate) fn of(ty: &Type) -> Self {
        match ty {
            Type::Group(group) => Self::of(&group.elem),
            Type::Paren(paren) => Self::of(&paren.elem),
            Type::Path(path) if path.qself.is_none() => Self::of_path(&path.path),
            Type::Path(_) | Type::Infer(_) | Type::Macro(_) | Type::Verbatim(_) => Self::Unknown,
            _ => Self::Plain,
        }
    }

    fn of_path(path: &Path) -> Self {
        match path.segments.last() {
            Some(last) if last.ident == "Result" && stream::types(last).next().is_some() => Self::Result,
            Some(only) if path.segments.len() == 1 && PLAIN.iter().any(|name| only.ident == name) => Self::Plain,
            _ => Self::Unknown,
        }
    }
}

/// The names of standard types that are not a `Result`.
const PLAIN: [&str; 26] = [
    "bool", "char", "str", "u8", "u16", "u32", "u64", "u128", "usize", "i8", "i16", "i32", "i64", "i128", "isize",
    "f32", "f64", "String", "Option", "Vec", "Box", "Arc", "HashMap", "BTreeMap", "HashSet", "BTreeSet",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_standard_names_decide() {
        for (ty, expected) in [
            ("Result<u8, String>", Returned::Result),
            ("anyhow::Result<u8>", Returned::Result),
            ("(u8, String)", Returned::Plain),
            ("Vec<Result<u8, String>>", Returned::Plain),
            ("SearchResult<u8>", Returned::Unknown),
            ("quiz::Result", Returned::Unknown),
            ("own::Vec<u8>", Returned::Unknown),
        ] {
            assert_eq!(Returned::of(&syn::parse_str(ty).expect("a type")), expected, "{ty}");
        }
    }
}
