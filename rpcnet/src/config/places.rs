//! Records where settings were loaded from, for error messages.

use crate::ConfigError;

/// The settings that a builder has loaded, each with the file and line or the environment variable that sets it.
#[derive(Debug, Clone, Default)]
pub struct Places(pub(super) Vec<(String, String)>);

impl Places {
    /// Adds the source of the invalid setting to `error`: the file and line, or the environment variable.
    pub fn locate(&self, error: ConfigError) -> ConfigError {
        let ConfigError::Setting { place: method, .. } = &error else { return error };
        let Some(name) = method.strip_prefix("with_") else { return error };
        // The method `with_tag` adds an element to the list `tags`, so its errors can belong to that list.
        let loaded =
            self.0.iter().rfind(|(key, _)| key.strip_prefix(name).is_some_and(|rest| ["", "s"].contains(&rest)));
        match loaded {
            Some((_, place)) => ConfigError::setting(place, error.to_string()),
            None => error,
        }
    }

    /// Clears `list` if its elements come from a file or a variable, because values that are set in code replace them.
    pub fn override_list<T>(&mut self, key: &str, list: &mut Vec<T>) {
        let loaded = self.0.len();
        self.0.retain(|(name, _)| name != key);
        if self.0.len() < loaded {
            list.clear();
        }
    }
}
