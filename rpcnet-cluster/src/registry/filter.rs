//! Filters that select nodes by their tags.

use std::{fmt, str::FromStr, sync::Arc};

use crate::{NodeId, Tags, balance::Worker};

/// Selects nodes by their tags. Parsed once, then matched without allocating.
///
/// A filter is a comma-separated list of terms. A node must match all of them.
///
/// | term | matches nodes |
/// |---|---|
/// | `zone=eu` | whose tag `zone` is `eu` |
/// | `zone=eu\|us` | whose tag `zone` is `eu` or `us` |
/// | `zone!=eu\|us` | whose tag `zone` is neither, or that have no such tag |
/// | `gpu` | that have a tag `gpu` with any value |
/// | `!gpu` | that have no tag `gpu` |
///
/// Spaces around names and values are ignored. An empty filter matches every node. No other filter matches a node whose
/// tags have not [arrived](Tags::have_arrived).
///
/// ```
/// use rpcnet_cluster::{Filter, Tags};
///
/// let filter: Filter = "role=worker, zone=eu|us, !draining".parse()?;
/// let tags = Tags::default().with("role", "worker")?.with("zone", "us")?;
/// assert!(filter.matches(&tags));
/// assert!(!filter.matches(&tags.with("draining", "yes")?));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Filter {
    terms: Arc<[Term]>,
    /// The id of the only worker that matches, in the filter of a channel to one node.
    worker: Option<Arc<str>>,
    /// Whether the filter's group has all matching workers, even if the client uses a subset.
    pub(crate) ignores_subset: bool,
    /// Whether the calls come from another director, so that they must not go to a third one.
    pub(crate) is_for_director: bool,
}

/// The reason why a [`Filter`] is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{term}` in the filter `{filter}` {reason}")]
#[non_exhaustive]
pub struct FilterError {
    /// The whole filter.
    pub filter: String,
    /// The invalid term.
    pub term: String,
    /// The reason, and how to fix it.
    pub reason: &'static str,
}

/// A type that can be converted to a [`Filter`]: a filter, a string, or `None` to match every node.
///
/// A string is parsed each time it is used. To avoid this, parse it once and reuse the [`Filter`].
pub trait IntoFilter {
    /// Converts this to a filter.
    ///
    /// # Errors
    ///
    /// Returns an error if the string is not a valid filter.
    fn into_filter(self) -> Result<Filter, FilterError>;
}

/// A condition on one tag.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Term {
    name: Box<str>,
    test: Test,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Test {
    Present,
    Absent,
    OneOf(Box<[Box<str>]>),
    NoneOf(Box<[Box<str>]>),
}

impl Filter {
    /// Returns a filter that matches every node.
    pub fn any() -> Self {
        Self::default()
    }

    /// Returns whether a node with these tags matches.
    pub fn matches(&self, tags: &Tags) -> bool {
        self.terms.iter().all(|term| tags.have_arrived() && term.matches(tags.get(&term.name)))
    }

    /// Returns a filter that also requires the tag `name` to be `value`.
    pub(crate) fn with_tag(&self, name: &str, value: &str) -> Self {
        // Filters are kept, and `value` may come from a request. A value that is cut is still too long for any tag.
        let value = &value[..value.ceil_char_boundary(Tags::MAX_BYTES + 1)];
        let term = Term { name: name.into(), test: Test::OneOf([value.into()].into()) };
        Self { terms: self.terms.iter().cloned().chain([term]).collect(), ..self.clone() }
    }

    pub(crate) fn of_worker(id: &str) -> Self {
        // As in `with_tag`, an id that is cut is still too long for any node.
        let id = &id[..id.ceil_char_boundary(NodeId::MAX_BYTES + 1)];
        Self { worker: Some(id.into()), ..Self::default() }
    }

    /// Returns the filter for a worker that another director has named.
    pub(crate) fn of_named_worker(id: &str) -> Self {
        Self { is_for_director: true, ..Self::of_worker(id) }
    }

    /// Returns the id of the only worker that matches, if that is the whole filter.
    pub(crate) fn only_worker(&self) -> Option<&str> {
        self.worker.as_deref().filter(|_| self.terms.is_empty())
    }

    pub(crate) fn matches_worker(&self, worker: &Worker) -> bool {
        self.matches_node(worker.id(), worker.tags()) && !(self.is_for_director && worker.info().is_behind_director())
    }

    pub(crate) fn matches_node(&self, id: &NodeId, tags: &Tags) -> bool {
        self.worker.as_deref().is_none_or(|only| only == id.as_str()) && self.matches(tags)
    }

    pub(crate) fn without_subset(&self) -> Self {
        Self { ignores_subset: true, ..self.clone() }
    }
}

impl Term {
    fn parse(text: &str) -> Result<Self, &'static str> {
        let (name, test) = match text.split_once('=') {
            None => match text.strip_prefix('!') {
                Some(name) => (name, Test::Absent),
                None => (text, Test::Present),
            },
            Some((name, values)) => match name.strip_suffix('!') {
                Some(name) => (name, Test::NoneOf(parse_values(values)?)),
                None => (name, Test::OneOf(parse_values(values)?)),
            },
        };
        let name = name.trim();
        if name.is_empty() {
            return Err("has no tag name: write `name=value`, `name`, or `!name`");
        }
        if name.contains(['!', '|']) {
            return Err("has a `!` or `|` in the tag's name: write `name!=value` or `name=one|other`");
        }
        Ok(Self { name: name.into(), test })
    }

    fn matches(&self, value: Option<&str>) -> bool {
        let is_in = |values: &[Box<str>]| value.is_some_and(|value| values.iter().any(|wanted| **wanted == *value));
        match &self.test {
            Test::Present => value.is_some(),
            Test::Absent => value.is_none(),
            Test::OneOf(values) => is_in(values),
            Test::NoneOf(values) => !is_in(values),
        }
    }
}

fn parse_values(text: &str) -> Result<Box<[Box<str>]>, &'static str> {
    let values: Box<[Box<str>]> = text.split('|').map(|value| value.trim().into()).collect();
    if values.iter().any(|value| value.is_empty()) {
        return Err("lacks a value: write `name=value` or `name=one|other`, or `name` alone if any value will do");
    }
    Ok(values)
}

impl FromStr for Filter {
    type Err = FilterError;

    fn from_str(text: &str) -> Result<Self, FilterError> {
        if text.trim().is_empty() {
            return Ok(Self::any());
        }
        let parse = |term: &str| {
            let term = term.trim();
            let error = |reason| FilterError { filter: text.to_owned(), term: term.to_owned(), reason };
            Term::parse(term).map_err(error)
        };
        Ok(Self { terms: text.split(',').map(parse).collect::<Result<_, _>>()?, ..Self::default() })
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let in_one_line = |text: &str| text.replace(char::is_control, " ");
        if let Some(worker) = &self.worker {
            write!(f, "worker {}", in_one_line(worker))?;
        }
        for (index, Term { name, test }) in self.terms.iter().enumerate() {
            f.write_str(if index == 0 && self.worker.is_none() { "" } else { "," })?;
            let name = in_one_line(name);
            match test {
                Test::Present => f.write_str(&name)?,
                Test::Absent => write!(f, "!{name}")?,
                Test::OneOf(values) => write!(f, "{name}={}", in_one_line(&values.join("|")))?,
                Test::NoneOf(values) => write!(f, "{name}!={}", in_one_line(&values.join("|")))?,
            }
        }
        Ok(())
    }
}

impl IntoFilter for Filter {
    fn into_filter(self) -> Result<Filter, FilterError> {
        Ok(self)
    }
}

impl IntoFilter for &Filter {
    fn into_filter(self) -> Result<Filter, FilterError> {
        Ok(self.clone())
    }
}

impl IntoFilter for &str {
    fn into_filter(self) -> Result<Filter, FilterError> {
        self.parse()
    }
}

impl IntoFilter for Option<&str> {
    fn into_filter(self) -> Result<Filter, FilterError> {
        self.map_or(Ok(Filter::any()), str::parse)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tags(tags: &[(&str, &str)]) -> Tags {
        tags.iter().fold(Tags::default(), |tags, (name, value)| tags.with(name, value).expect("short"))
    }

    fn check(filter: &str, expected: bool) {
        let node = tags(&[("role", "worker"), ("zone", "eu"), ("gpu", "")]);
        let filter: Filter = filter.parse().expect("a filter");
        assert_eq!(filter.matches(&node), expected, "{filter}");
        assert_eq!(filter.to_string().parse(), Ok(filter));
    }

    #[test]
    fn nodes_must_match_every_term() {
        check("", true);
        check("role=worker", true);
        check("role=worker,zone=eu", true);
        check(" role = worker , zone = us | eu ", true);
        check("role=worker,zone=us", false);
        check("zone!=us|asia", true);
        check("zone!=us|eu", false);
        check("rack!=7", true);
        check("gpu", true);
        check("!gpu", false);
        check("!rack,role=worker", true);
    }

    fn check_error(filter: &str, expected: &str) {
        let error = filter.parse::<Filter>().expect_err(filter).to_string();
        assert!(error.starts_with(&format!("{expected} in the filter `{filter}`")), "{error}");
    }

    #[test]
    fn errors_name_the_invalid_term() {
        check_error("role=worker,", "``");
        check_error("role=worker,=eu", "`=eu`");
        check_error("zone=,role=worker", "`zone=`");
        check_error("zone=eu|", "`zone=eu|`");
        check_error("!", "`!`");
        check_error("!zone=eu", "`!zone=eu`");
        check_error("a|b=c", "`a|b=c`");
    }

    #[test]
    fn control_characters_in_a_name_are_shown_as_spaces() {
        let filter: Filter = "a\rb, !c\u{1b}d, e\nf=g".parse().expect("a filter");
        assert_eq!(filter.to_string(), "a b,!c d,e f=g");
    }
}
