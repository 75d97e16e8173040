//! The errors of files and of messages.

use std::{borrow::Cow, collections::BTreeSet, fmt};

/// A `.proto` file is invalid, does not match its services, or cannot be generated. Lists all problems.
#[derive(Clone, thiserror::Error)]
#[error("{0}")]
pub struct ProtoError(pub(crate) String);

impl ProtoError {
    /// Fails if there are problems, and lists each of them once.
    pub(crate) fn check(summary: &str, problems: &[String]) -> Result<(), Self> {
        if problems.is_empty() {
            return Ok(());
        }
        let mut listed = BTreeSet::new();
        let unique: Vec<_> = problems.iter().map(String::as_str).filter(|problem| listed.insert(*problem)).collect();
        Err(Self(format!("{summary}:\n- {}", unique.join("\n- "))))
    }
}

/// Keeps the lines, because `main` prints its error in this form.
impl fmt::Debug for ProtoError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

pub(crate) type Transcoded<T = ()> = Result<T, TranscodeError>;

/// A message cannot be converted. Its text names the path of the field, and never its value.
#[derive(Clone, Debug, thiserror::Error)]
pub struct TranscodeError(Box<Failure>);

#[derive(Clone, Debug)]
struct Failure {
    cause: Cause,
    reason: Cow<'static, str>,
    /// The names of the fields, from the innermost one outwards.
    path: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Invalid,
    TooDeep,
    TooLarge,
}

/// The number of outer fields that an error names.
const PATH_MAX: usize = 12;

impl TranscodeError {
    /// Returns whether the message needs more memory or time than its limit permits.
    pub fn is_too_large(&self) -> bool {
        self.0.cause == Cause::TooLarge
    }

    /// Returns whether too many messages are inside each other.
    pub fn is_too_deep(&self) -> bool {
        self.0.cause == Cause::TooDeep
    }

    /// Returns whether a limit has ended the conversion, so that no other variant should be tried.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.0.cause != Cause::Invalid
    }

    /// Adds the field that contains the failed value.
    #[cold]
    pub(crate) fn within(mut self, field: &str) -> Self {
        self.0.path.push(field.to_owned());
        self
    }

    fn new(cause: Cause, reason: Cow<'static, str>) -> Self {
        Self(Box::new(Failure { cause, reason, path: Vec::new() }))
    }
}

#[cold]
pub(crate) fn invalid(reason: impl Into<Cow<'static, str>>) -> TranscodeError {
    TranscodeError::new(Cause::Invalid, reason.into())
}

#[cold]
pub(crate) fn too_large(reason: impl Into<Cow<'static, str>>) -> TranscodeError {
    TranscodeError::new(Cause::TooLarge, reason.into())
}

#[cold]
pub(crate) fn too_deep(depth_max: u16) -> TranscodeError {
    TranscodeError::new(
        Cause::TooDeep,
        format!("the message is nested more than {depth_max} levels deep, which is the recursion limit").into(),
    )
}

impl fmt::Display for TranscodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { reason, path, .. } = &*self.0;
        if path.is_empty() {
            return f.write_str(reason);
        }
        let outer: Vec<_> = path.iter().rev().take(PATH_MAX).map(String::as_str).collect();
        let more = if path.len() > PATH_MAX { "..." } else { "" };
        write!(f, "field `{}{more}`: {reason}", outer.join("."))
    }
}
