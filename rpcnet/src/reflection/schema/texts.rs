//! Common types that are encoded as text.

use super::description::Type;

/// The name of each type without generic arguments, its format in JSON Schema, and a valid value.
const KNOWN: &[(&str, Option<&str>, &str)] = &[
    ("IpAddr", Some("ip"), "127.0.0.1"),
    ("Ipv4Addr", Some("ipv4"), "127.0.0.1"),
    ("Ipv6Addr", Some("ipv6"), "::1"),
    ("SocketAddr", None, "127.0.0.1:1"),
    ("SocketAddrV4", None, "127.0.0.1:1"),
    ("SocketAddrV6", None, "[::1]:1"),
    ("PathBuf", None, "1"),
    ("Uuid", Some("uuid"), "00000000-0000-0000-0000-000000000001"),
    ("Url", Some("uri"), "http://a/1"),
    ("DateTime", Some("date-time"), "1970-01-01T00:00:00Z"),
    ("NaiveDateTime", Some("partial-date-time"), "1970-01-01T00:00:00"),
    ("NaiveDate", Some("date"), "1970-01-01"),
    ("NaiveTime", Some("partial-time"), "00:00:01"),
];

/// Returns the type that has this format in JSON Schema.
#[cfg(feature = "schemars")]
pub(super) fn with_format(format: &str) -> Option<Type> {
    KNOWN.iter().find(|known| known.1 == Some(format)).map(|known| Type::Text(known.0.to_owned()))
}

/// Returns a valid value of a type, if it is a common one.
pub(super) fn sample(ty: &Type) -> Option<&'static str> {
    let Type::Text(name) = ty else { return None };
    KNOWN.iter().find(|known| name.split('<').next() == Some(known.0)).map(|known| known.2)
}
