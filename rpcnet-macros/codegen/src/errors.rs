//! Collects the errors of a trait, so that one build reports all of them.
//!
//! A pass does not stop at its first error. It adds each error to [`Errors`] and continues. [`Errors::propagate`] is
//! called before the next pass that needs a valid service.

use std::fmt::Display;

use quote::ToTokens;

/// The errors found so far, in the order in which they are reported.
#[derive(Default)]
pub(crate) struct Errors {
    combined: Option<syn::Error>,
}

impl Errors {
    /// Adds an error at `tokens`.
    pub(crate) fn at(&mut self, tokens: impl ToTokens, message: impl Display) {
        self.push(syn::Error::new_spanned(tokens, message));
    }

    pub(crate) fn push(&mut self, error: syn::Error) {
        match &mut self.combined {
            Some(combined) => combined.combine(error),
            None => self.combined = Some(error),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.combined.is_none()
    }

    /// Adds all errors of `others`. Returns `true` if `others` is empty.
    pub(crate) fn take(&mut self, others: Self) -> bool {
        match others.combined {
            Some(error) => {
                self.push(error);
                false
            }
            None => true,
        }
    }

    /// Returns all errors as one [`syn::Error`], if there are any.
    pub(crate) fn propagate(self) -> syn::Result<()> {
        self.combined.map_or(Ok(()), Err)
    }
}
