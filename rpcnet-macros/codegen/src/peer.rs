//! Checks the names of callers in `allow = ".."`.

/// Returns the reason why `name` can't match any caller, or `None` if it is valid. A valid name is a DNS name, a URI,
/// or a pattern for all URIs below a path.
pub(crate) fn problem(name: &str) -> Option<&'static str> {
    if name.is_empty() {
        return Some("the name is empty");
    }
    if !name.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Some("the name has a space or a character outside of ASCII");
    }
    let (exact, has_star) = match name.strip_suffix("/*") {
        Some(parent) => (parent, true),
        None => (name, false),
    };
    if exact.contains('*') {
        return Some("`*` can only stand for everything below a path");
    }
    match exact.split_once(':') {
        Some(("spiffe", rest)) => spiffe_problem(rest, has_star),
        Some((scheme, rest)) if scheme.is_empty() || rest.is_empty() => Some("the URI is incomplete"),
        Some(_) => None,
        None if has_star || !is_dns_name(exact) => Some("this is neither a URI nor a DNS name"),
        None => None,
    }
}

/// Checks the part of a SPIFFE ID after `spiffe:`.
fn spiffe_problem(rest: &str, has_star: bool) -> Option<&'static str> {
    let Some(rest) = rest.strip_prefix("//") else {
        return Some("a SPIFFE ID starts with `spiffe://`");
    };
    let is_valid = |part: &str| {
        !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
    };
    match rest.split_once('/') {
        _ if !rest.split('/').all(is_valid) => Some("the SPIFFE ID has an empty or invalid part"),
        None if !has_star => Some("the SPIFFE ID names no workload"),
        _ => None,
    }
}

fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    name.split('.').all(is_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_names_uris_and_patterns_are_valid() {
        for name in [
            "billing.example.com",
            "localhost",
            "spiffe://prod/billing",
            "spiffe://prod.example/ns/shop/sa/billing",
            "spiffe://prod/*",
            "spiffe://prod/ns/shop/*",
            "https://example.com/billing",
            "urn:example:billing",
        ] {
            assert_eq!(problem(name), None, "{name}");
        }
    }

    #[test]
    fn names_that_match_no_caller_are_invalid() {
        for (name, part) in [
            ("", "empty"),
            ("a b", "space"),
            ("bücher.example", "ASCII"),
            ("*", "`*`"),
            ("*.example.com", "`*`"),
            ("spiffe://prod/bill*", "`*`"),
            ("example.com/*", "neither"),
            ("example..com", "neither"),
            ("prod/billing", "neither"),
            ("spiffe:prod/billing", "starts with"),
            ("spiffe://prod", "no workload"),
            ("spiffe://prod/", "invalid part"),
            ("spiffe:///billing", "invalid part"),
            ("https:", "incomplete"),
        ] {
            let problem = problem(name).unwrap_or_else(|| panic!("{name} is valid"));
            assert!(problem.contains(part), "{name}: {problem}");
        }
    }
}
