//! The names of the release 5fea051, as hidden aliases. `CHANGELOG.md` lists the changes without an alias.

// A re-export, because variants cannot be imported through a type alias. rustc does not warn about its use.
#[deprecated(note = "use `FileState`")]
#[doc(hidden)]
pub use crate::FileState as State;

#[cfg(test)]
mod tests {
    #[test]
    fn state_is_file_state() {
        use crate::State::Current;
        assert_eq!(Current, crate::FileState::Current);
    }
}
