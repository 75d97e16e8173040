//! Common types that are encoded as text.
//!
//! [`Type::Text`] contains the name of the type. If that name does not determine the format, a qualifier in parentheses
//! follows it. Earlier versions of rpcnet write no qualifiers.

use crate::{Native, Type};

/// A type of a known crate, in one of its formats.
pub(crate) struct Known {
    /// The first part of the type's path.
    origin: &'static str,
    /// The name without generic arguments.
    name: &'static str,
    qualifier: &'static str,
    native: Option<Native>,
    /// A valid value, which stays valid if each 1 becomes a 2.
    pub(crate) sample: &'static str,
}

const fn known(origin: &'static str, name: &'static str, native: Option<Native>, sample: &'static str) -> Known {
    Known { origin, name, qualifier: "", native, sample }
}

/// The types that replace a `String` in a JSON Schema. The other ones stay a `String` there, as lock files have them.
const REFINING: &[Known] = &[
    known("core", "IpAddr", Some(Native::Ip), "127.0.0.1"),
    known("core", "Ipv4Addr", Some(Native::Ip), "127.0.0.1"),
    known("core", "Ipv6Addr", Some(Native::Ip), "::1"),
    known("core", "SocketAddr", None, "127.0.0.1:1"),
    known("core", "SocketAddrV4", None, "127.0.0.1:1"),
    known("core", "SocketAddrV6", None, "[::1]:1"),
    known("std", "PathBuf", None, "1"),
    known("uuid", "Uuid", Some(Native::Uuid), "00000000-0000-0000-0000-000000000001"),
    known("url", "Url", Some(Native::Url), "http://a/1"),
    known("chrono", "DateTime", Some(Native::DateTime), "1970-01-01T00:00:00Z"),
    known("chrono", "NaiveDateTime", Some(Native::NaiveDateTime), "1970-01-01T00:00:00"),
    known("chrono", "NaiveDate", Some(Native::Date), "1970-01-01"),
    known("chrono", "NaiveTime", Some(Native::Time), "00:00:01"),
];

const OTHERS: &[Known] = &[
    known("rust_decimal", "Decimal", Some(Native::Decimal), "1.5"),
    known("bigdecimal", "BigDecimal", Some(Native::BigDecimal), "1.5"),
    known("jiff", "Timestamp", Some(Native::DateTime), "1970-01-01T00:00:00Z"),
    known("jiff", "Date", Some(Native::Date), "1970-01-01"),
    known("jiff", "Time", Some(Native::Time), "00:00:01.5"),
    known("jiff", "SignedDuration", Some(Native::IsoDuration), "PT1S"),
    known("jiff", "Span", None, "PT1S"),
    known("jiff", "Zoned", None, "1970-01-01T00:00:00+00:00[UTC]"),
    Known { qualifier: IN_UTC, ..known("chrono", "DateTime", Some(Native::DateTime), "1970-01-01T00:00:00Z") },
    Known { qualifier: " (civil)", ..known("jiff", "DateTime", Some(Native::NaiveDateTime), "1970-01-01T00:00:00") },
    known("time", "OffsetDateTime", Some(Native::DateTime), "1970-01-01T00:00:00Z"),
    Known { qualifier: " (with spaces)", ..known("time", "OffsetDateTime", None, "1970-01-01 00:00:00.0 +00:00:00") },
    known("time", "PrimitiveDateTime", None, "1970-01-01 00:00:00.0"),
    known("time", "Date", Some(Native::Date), "1970-01-01"),
    known("time", "Time", Some(Native::Time), "00:00:01.5"),
    known("time", "Duration", None, "1.000000000"),
];

/// The qualifier of a type that has the name of a known one, but not its format.
const CUSTOM: &str = " (custom format)";

/// The qualifier of chrono's `DateTime<Utc>`, whose visitor is that of a time with an offset.
pub(crate) const IN_UTC: &str = " (in UTC)";

/// The qualifier of a decimal that also reads numbers.
pub(crate) const OR_NUMBER: &str = " (or number)";

fn all() -> impl Iterator<Item = &'static Known> {
    REFINING.iter().chain(OTHERS)
}

pub(crate) fn without_qualifier(name: &str) -> &str {
    // Few names have a qualifier, and this runs for each text that a sample writes.
    if !name.ends_with(')') {
        return name;
    }
    let qualifiers = all().map(|known| known.qualifier).filter(|qualifier| !qualifier.is_empty());
    qualifiers.chain([CUSTOM, OR_NUMBER]).find_map(|qualifier| name.strip_suffix(qualifier)).unwrap_or(name)
}

impl Known {
    fn has_name(&self, name: &str) -> bool {
        without_qualifier(name).split('<').next() == Some(self.name)
    }

    /// Returns the type in this format. `name` may have generic arguments.
    pub(crate) fn ty(&self, name: &str) -> Type {
        Type::Text(format!("{name}{}", self.qualifier))
    }

    /// Returns whether the type is a decimal number.
    pub(crate) fn is_decimal(&self) -> bool {
        matches!(self.native, Some(Native::Decimal | Native::BigDecimal))
    }
}

/// Returns the formats that the type with this full path and this short name can have.
pub(crate) fn formats<'a>(path: &'a str, name: &'a str) -> impl Iterator<Item = &'static Known> + 'a {
    let origin = path.split_once("::").map(|(origin, _)| origin);
    all().filter(move |known| origin == Some(known.origin) && known.has_name(name))
}

/// Returns a type that has none of the known formats.
pub(crate) fn unknown(name: &str) -> Type {
    let name = without_qualifier(name);
    let without_arguments = name.split('<').next();
    let qualifier = if all().any(|known| without_arguments == Some(known.name)) { CUSTOM } else { "" };
    Type::Text(format!("{name}{qualifier}"))
}

fn find(ty: &Type) -> Option<&'static Known> {
    let Type::Text(name) = ty else { return None };
    let name = name.strip_suffix(OR_NUMBER).unwrap_or(name);
    let qualifier = &name[without_qualifier(name).len()..];
    all().find(|known| known.has_name(name) && known.qualifier == qualifier)
}

pub(crate) fn native(ty: &Type) -> Option<Native> {
    find(ty)?.native
}

/// Returns a valid value of a type, if it has a known format.
pub(crate) fn sample(ty: &Type) -> Option<&'static str> {
    find(ty).map(|known| known.sample)
}

/// Returns whether a type is jiff's time with a named zone, which is `Zoned` in jiff 0.2 and `ZonedDateTime` in jiff 1.
///
/// The second name is no [`Known`] type, because stored lock files have other types of that name without a qualifier.
pub(crate) fn is_zoned(ty: &Type) -> bool {
    matches!(ty, Type::Text(name) if name == "Zoned" || name == "ZonedDateTime")
}

/// Returns whether a type that was written replaces a `String` of a JSON Schema.
pub(crate) fn refines_string(ty: &Type) -> bool {
    matches!(ty, Type::Text(name) if REFINING.iter().any(|known| known.has_name(name)))
}

/// Returns whether a text has the layout of its type's format.
pub(crate) fn has_layout(ty: &Type, text: &str) -> bool {
    let layout = text.replace(|c: char| c.is_ascii_digit(), "0");
    match native(ty) {
        Some(Native::Uuid) => text.split('-').map(str::len).eq([8, 4, 4, 4, 12]),
        Some(Native::DateTime | Native::NaiveDateTime) => layout.starts_with("0000-00-00T00:00:00"),
        Some(Native::Date) => layout == "0000-00-00",
        Some(Native::Time) => layout.starts_with("00:00:00"),
        Some(Native::IsoDuration) => layout.starts_with("PT"),
        _ => true,
    }
}

/// Returns the type that has this format in JSON Schema.
#[cfg(feature = "schemars")]
pub(crate) fn with_format(format: &str) -> Option<Type> {
    let name = match format {
        "ip" => "IpAddr",
        "ipv4" => "Ipv4Addr",
        "ipv6" => "Ipv6Addr",
        "uuid" => "Uuid",
        "uri" => "Url",
        "date-time" => "DateTime",
        "partial-date-time" => "NaiveDateTime",
        "date" => "NaiveDate",
        "partial-time" => "NaiveTime",
        _ => return None,
    };
    Some(Type::Text(name.to_owned()))
}

impl Type {
    /// Returns whether this is a decimal that is written as text, and also reads numbers.
    pub fn is_text_or_number(&self) -> bool {
        matches!(self, Self::Text(name) if name.ends_with(OR_NUMBER))
    }
}
