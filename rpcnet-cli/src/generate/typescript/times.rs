//! Times, which arrive as text, and can also be sent as a `Date` or a `Temporal` value.
//!
//! A named type that contains a time has a type parameter, which selects one of these forms.

use std::collections::BTreeSet;

use rpcnet_schema::{Native, ServiceDescription, Type};

/// The parameter of a named type that contains a time.
pub(super) const PARAMETER: &str = "<_Times extends rpcnet.Times = rpcnet.TimeTexts>";

/// The place for which a type is written.
#[derive(Clone, Copy)]
pub(super) enum Usage {
    Received,
    Sent,
    /// Within the declaration of a type that has the [`PARAMETER`].
    Declared,
}

impl Usage {
    /// Returns the type of a time. `kind` is a property of `rpcnet.Times`.
    pub(super) fn time(self, kind: &str) -> String {
        match self {
            Self::Received => "string".to_owned(),
            Self::Sent => format!("rpcnet.Times[\"{kind}\"]"),
            Self::Declared => format!("_Times[\"{kind}\"]"),
        }
    }

    /// Returns the argument for a type that has the [`PARAMETER`].
    pub(super) fn argument(self) -> &'static str {
        match self {
            Self::Received => "",
            Self::Sent => "<rpcnet.Times>",
            Self::Declared => "<_Times>",
        }
    }
}

/// Returns the name of a time's property in `rpcnet.Times`, which is also that of its conversion in `codec`.
pub(super) fn kind(native: Native) -> Option<&'static str> {
    Some(match native {
        Native::DateTime | Native::SystemTime => "dateTime",
        Native::NaiveDateTime => "plainDateTime",
        Native::Date => "date",
        Native::Time => "time",
        Native::IsoDuration => "duration",
        _ => return None,
    })
}

/// Returns the names of the types whose declarations show a time. `is_shown` tells which types show their parts.
pub(super) fn containing_types(types: &ServiceDescription, is_shown: impl Fn(&str) -> bool) -> BTreeSet<&str> {
    let shown = || types.types.iter().filter(|(name, _)| is_shown(name));
    let direct = shown().filter(|(_, definition)| definition.parts().any(|part| has_time(types, part)));
    types.containing(direct.map(|(name, _)| name.as_str()), &is_shown)
}

/// Does not look into named types.
fn has_time(types: &ServiceDescription, ty: &Type) -> bool {
    types.native(ty).and_then(kind).is_some() || ty.parts().into_iter().any(|part| has_time(types, part))
}
