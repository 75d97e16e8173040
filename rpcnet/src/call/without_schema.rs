//! Replaces `schema` without the feature `reflection`.

/// The schema of a service, of which there is none.
pub enum Schema {}

impl Schema {
    #[cfg(not(browser))]
    pub(crate) fn check_losses(&self) -> Result<(), String> {
        match *self {}
    }
}

/// Implemented by all types.
pub trait Described {}

impl<T> Described for T {}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CalledSchema(());

impl CalledSchema {
    #[expect(clippy::extra_unused_type_parameters)]
    pub(crate) fn of<S>() -> Self {
        Self(())
    }

    pub(crate) fn version_id(self, method_id: u64) -> u64 {
        method_id
    }

    pub(crate) fn hiding(self, _: u64) -> Option<(bool, bool)> {
        None
    }
}
