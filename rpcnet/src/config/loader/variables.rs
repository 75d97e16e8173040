//! Reads the settings of a configuration section from environment variables.

use super::{Entry, SECTIONS, Value, input::FILE_VARIABLE};
use crate::{ConfigError, runtime::SERVER_THREADS_VARIABLE};

/// Variables that are not settings.
const OTHERS: [&str; 7] = [
    FILE_VARIABLE,
    SERVER_THREADS_VARIABLE,
    "RPCNET_ADMIN_ADDR", // for `rpcnet-admin`
    "RPCNET_TOKEN",      // for the `rpcnet` command
    "RPCNET_LOCK",       // for the macro
    "RPCNET_PORTABLE",   // for the build script
    "RPCNET_URL",        // for the user's installation scripts
];

/// Returns the settings of `section` from the environment variables named `RPCNET_<SECTION>_<KEY>`.
pub(super) fn entries(variables: &[(String, String)], section: &str) -> Result<Vec<Entry>, ConfigError> {
    let mut entries = Vec::new();
    for (variable, value) in variables {
        if OTHERS.contains(&variable.as_str()) || is_service_link(variable, value) {
            continue;
        }
        let Some((found, key)) = split(variable) else {
            let prefixes = SECTIONS.map(|section| name(section, "")).join(", ");
            let reason = format!("unknown variable: rpcnet's variables start with {prefixes}");
            return Err(ConfigError::setting(variable, reason));
        };
        if found == section {
            entries.push(Entry { key, value: Value::from_variable(value), place: variable.clone(), is_variable: true });
        }
    }
    Ok(entries)
}

/// Returns the variable that `given` would be without lower case, spaces or a byte order mark, if that is a setting.
pub(super) fn misspelled(given: &str) -> Option<String> {
    let meant = given.trim_start_matches('\u{feff}').trim().to_uppercase();
    (!given.starts_with(PREFIX) && (split(&meant).is_some() || meant == FILE_VARIABLE)).then_some(meant)
}

/// Returns the name of the environment variable for a key.
pub(super) fn name(section: &str, key: &str) -> String {
    format!("{PREFIX}{section}_{key}").to_uppercase()
}

/// Returns the section and the key that a variable sets.
fn split(variable: &str) -> Option<(&'static str, String)> {
    let key = |section| Some((section, variable.strip_prefix(&name(section, ""))?.to_lowercase()));
    // `RPCNET_CLUSTER_CLIENT_ZONE` belongs to `cluster_client`, not to `cluster`.
    SECTIONS.into_iter().filter_map(key).max_by_key(|(section, _)| section.len())
}

/// Returns whether the variable was set by Kubernetes. If a service is named `rpcnet` or `rpcnet-…`, Kubernetes sets
/// variables with the same prefix in all pods.
fn is_service_link(variable: &str, value: &str) -> bool {
    let mut ports = variable.split("_PORT_").skip(1);
    variable.contains("_SERVICE_HOST")
        || variable.contains("_SERVICE_PORT")
        || variable.ends_with("_PORT") && value.contains("://")
        || ports.any(|port| port.starts_with(|next: char| next.is_ascii_digit()))
}

/// The prefix of all environment variables that contain settings.
pub(super) const PREFIX: &str = "RPCNET_";
