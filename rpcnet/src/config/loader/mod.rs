//! Loads settings from a TOML file and from environment variables. Requires the feature `config`.
//!
//! A [`Section`] connects the keys of a table such as `[server]` with the methods of a builder. `rpcnet-cluster` uses
//! this module for its own sections.
//!
//! The crates `figment` and `config` combine files and variables as well, but their errors about unknown keys and
//! invalid values do not contain the line (figment 0.10, config 0.15). Errors that contain the line are the most
//! important feature of this module.

mod client;
mod connection;
#[cfg(feature = "development")]
mod development;
mod document;
mod input;
mod server;
#[cfg(test)]
mod tests;
mod value;
mod variables;

use std::fmt;

use super::Places;
use crate::ConfigError;
pub use input::Input;
pub use value::Value;

/// The sections of a configuration file. `rpcnet-cluster` loads the last two.
const SECTIONS: [&str; 4] = ["server", "client", "cluster", "cluster_client"];

/// A section of a configuration file (a TOML table), and its keys.
pub struct Section<B: 'static> {
    /// The name of the TOML table, such as `server`.
    pub name: &'static str,
    /// The keys.
    pub keys: &'static [Key<B>],
}

/// The name of a key, and a function that passes its value to the builder `B`.
pub type Key<B> = (&'static str, fn(B, &Value) -> Result<B, String>);

/// The values of a section. Environment variables come after the entries of the file, because they take precedence.
#[derive(Debug)]
pub struct Settings(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    key: String,
    value: Value,
    /// The file and line, or the name of the environment variable.
    place: String,
    is_variable: bool,
}

impl<B> Section<B> {
    /// Reads the section.
    ///
    /// # Errors
    ///
    /// Returns an error for the first unknown key or variable.
    pub fn read(&self, input: &Input) -> Result<Settings, ConfigError> {
        let mut entries = match &input.file {
            Some(file) => document::entries(file, self.name)?,
            None => Vec::new(),
        };
        entries.extend(variables::entries(&input.variables, self.name)?);
        match entries.iter().find(|entry| self.keys.iter().all(|(name, _)| *name != entry.key)) {
            Some(entry) => Err(self.unknown(entry)),
            None => Ok(Settings(entries)),
        }
    }

    /// Passes the values to the builder.
    ///
    /// # Errors
    ///
    /// Returns an error for the first value that can't be converted.
    pub fn apply(&self, settings: &Settings, mut builder: B) -> Result<B, ConfigError> {
        for (name, set) in self.keys {
            if let Some(entry) = settings.entry(name) {
                builder = set(builder, &entry.value).map_err(|reason| settings.error(name, &reason))?;
            }
        }
        Ok(builder)
    }

    fn unknown(&self, entry: &Entry) -> ConfigError {
        let keys = self.keys.iter().map(|(key, _)| *key);
        let reason = if entry.is_variable {
            let names: Vec<_> = keys.map(|key| variables::name(self.name, key)).collect();
            format!("unknown variable{}", similar(&entry.place, names.iter().map(String::as_str)))
        } else {
            format!("unknown key `{}` in [{}]{}", entry.key, self.name, similar(&entry.key, keys))
        };
        ConfigError::setting(&entry.place, reason)
    }
}

impl Settings {
    /// Returns the value of a key, converted by `convert`.
    ///
    /// # Errors
    ///
    /// Returns an error if the value can't be converted.
    pub fn get<T>(
        &self,
        key: &str,
        convert: impl FnOnce(&Value) -> Result<T, String>,
    ) -> Result<Option<T>, ConfigError> {
        let value = self.entry(key).map(|entry| convert(&entry.value)).transpose();
        value.map_err(|reason| self.error(key, &reason))
    }

    /// Returns whether `key` is set.
    pub fn contains(&self, key: &str) -> bool {
        self.entry(key).is_some()
    }

    /// Returns the keys, each with the file and line or the environment variable that sets it.
    pub fn places(&self) -> Places {
        Places(self.0.iter().map(|entry| (entry.key.clone(), entry.place.clone())).collect())
    }

    fn error(&self, key: &str, reason: &str) -> ConfigError {
        let place = self.entry(key).map_or("", |entry| &entry.place);
        ConfigError::setting(place, format!("`{key}`: {reason}"))
    }

    fn entry(&self, key: &str) -> Option<&Entry> {
        self.0.iter().rfind(|entry| entry.key == key)
    }
}

impl<B> fmt::Debug for Section<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Section").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Returns `: did you mean …?` if one of `names` is similar to `given`.
fn similar<'a>(given: &str, names: impl Iterator<Item = &'a str>) -> String {
    let rated = names.map(|name| (strsim::jaro_winkler(given, name), name));
    match rated.max_by(|one, other| one.0.total_cmp(&other.0)) {
        Some((similarity, name)) if similarity > SIMILARITY_MIN => format!(": did you mean `{name}`?"),
        _ => String::new(),
    }
}

/// The minimum similarity of a suggested name. It allows for typos and for shortened names, such as `bind` for
/// `bind_addr`.
const SIMILARITY_MIN: f64 = 0.85;
