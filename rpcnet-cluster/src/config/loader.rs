//! Loads the section `[cluster]` of configuration files. Requires the feature `config`.

use std::path::Path;

use rpcnet::{
    __config::{Input, Section, Value},
    __internal::input::{read_bytes, read_text, secret_file_name},
};

use super::{ClusterConfig, ClusterConfigBuilder, ConfigError, Profile};
use crate::{ClusterKey, Keyring};

impl ClusterConfig {
    /// Returns a builder with the settings of the table `[cluster]` of a TOML file, and of the environment variables
    /// that start with `RPCNET_CLUSTER_`.
    ///
    /// Environment variables take precedence over the file, and methods of the builder over both. The book lists the
    /// keys in its chapter about configuration. Requires the feature `config`.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), rpcnet_cluster::ConfigError> {
    /// let config = rpcnet_cluster::ClusterConfig::from_file("rpcnet.toml")?.build()?;
    /// # let _ = config; Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] if the file can't be read, a key is unknown, or a value has the wrong type.
    pub fn from_file(path: impl AsRef<Path>) -> Result<ClusterConfigBuilder, ConfigError> {
        load(&Input::from_file(path.as_ref())?)
    }

    /// Returns a builder with the settings of the environment variables that start with `RPCNET_CLUSTER_`.
    ///
    /// If the variable `RPCNET_CONFIG` is set to the path of a file, its settings apply as well: see
    /// [`from_file`](Self::from_file). Requires the feature `config`.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] like [`from_file`](Self::from_file).
    pub fn from_env() -> Result<ClusterConfigBuilder, ConfigError> {
        load(&Input::from_env()?)
    }
}

fn load(input: &Input) -> Result<ClusterConfigBuilder, ConfigError> {
    let settings = SECTION.read(input)?;
    let mut builder = SECTION.apply(&settings, ClusterConfig::builder())?;
    builder.places = settings.places();
    Ok(builder)
}

const SECTION: Section<ClusterConfigBuilder> = Section {
    name: "cluster",
    keys: &[
        ("node_id", |builder, value| Ok(builder.with_node_id(value.string()?))),
        ("server_addr", |builder, value| Ok(builder.with_server_addr(value.string()?))),
        ("gossip_port", |builder, value| Ok(builder.with_gossip_port(value.parse()?))),
        ("advertise_server_addr", |builder, value| Ok(builder.with_advertise_server_addr(value.string()?))),
        ("advertise_gossip_addr", |builder, value| Ok(builder.with_advertise_gossip_addr(value.string()?))),
        ("key", |builder, value| Ok(builder.with_key(read_key(value)?))),
        ("keyring", |builder, value| Ok(builder.with_keyring(read_keyring(value)?))),
        ("identity_key", |builder, value| Ok(builder.with_identity_key(read_secret(value)?))),
        ("seeds", |builder, value| Ok(builder.with_seeds(value.words()?))),
        ("tags", |builder, value| {
            Ok(value.table()?.into_iter().fold(builder, |builder, (name, value)| builder.with_tag(name, value)))
        }),
        ("profile", |builder, value| Ok(builder.with_profile(value.one_of(PROFILES)?))),
        ("partition_majority_of", |builder, value| Ok(builder.with_partition_majority_of(value.parse()?))),
        ("max_buffered_events", |builder, value| Ok(builder.with_max_buffered_events(value.parse()?))),
        ("gossip_interval", |builder, value| Ok(builder.with_gossip_interval(value.duration()?))),
        ("fanout", |builder, value| Ok(builder.with_fanout(value.parse()?))),
        ("probe_timeout", |builder, value| Ok(builder.with_probe_timeout(value.duration()?))),
        ("indirect_probes", |builder, value| Ok(builder.with_indirect_probes(value.parse()?))),
        ("max_suspicion_timeout", |builder, value| Ok(builder.with_max_suspicion_timeout(value.duration()?))),
        ("heartbeat_interval", |mut builder, value| {
            builder.timing.health.interval = Some(value.duration()?);
            Ok(builder)
        }),
        ("phi_threshold", |mut builder, value| {
            builder.timing.health.phi_threshold = value.parse()?;
            Ok(builder)
        }),
        ("phi_threshold_for_tag", |mut builder, value| {
            for threshold in value.strings() {
                let parts = threshold.rsplit_once('=').and_then(|(tag, phi)| Some((tag.split_once('=')?, phi.trim())));
                let ((name, value), phi) =
                    parts.ok_or("expected a tag and its threshold, such as `network=slow=12`")?;
                let phi = phi.parse().map_err(|_| format!("`{phi}` is not a number"))?;
                let thresholds = &mut builder.timing.health.tag_thresholds;
                thresholds.push((name.trim().to_owned(), value.trim().to_owned(), phi));
            }
            Ok(builder)
        }),
        ("history_size", |mut builder, value| {
            builder.timing.health.history_size = value.parse()?;
            Ok(builder)
        }),
        ("min_std_deviation", |mut builder, value| {
            builder.timing.health.min_std_deviation = value.duration()?;
            Ok(builder)
        }),
    ],
};

/// Reads 64 hexadecimal digits, or a file that contains them.
fn read_key(value: &Value) -> Result<ClusterKey, String> {
    let text = value.string()?;
    if !text.contains(std::path::is_separator) {
        return text.parse().map_err(|error| {
            format!("{error}; to read the key from a file, write its path with a `/`, such as `./cluster.key`")
        });
    }
    let path = value.path()?;
    let text =
        read_text(&path).map_err(|error| format!("cannot read the file {}: {error}", secret_file_name(&path)))?;
    text.parse().map_err(|error| format!("`{}`: {error}", path.display()))
}

/// Reads the file with the secret of an identity key.
fn read_secret(value: &Value) -> Result<Vec<u8>, String> {
    let path = value.path()?;
    read_bytes(&path).map_err(|error| format!("cannot read the file {}: {error}", secret_file_name(&path)))
}

/// Reads several keys. The first one encrypts outgoing messages.
fn read_keyring(value: &Value) -> Result<Keyring, String> {
    let mut keys = value.elements().into_iter().map(|key| read_key(&key));
    let mut keyring = Keyring::new(keys.next().ok_or("expected at least one key")??);
    for key in keys {
        keyring.install(key?).map_err(|error| error.to_string())?;
    }
    Ok(keyring)
}

const PROFILES: &[(&str, Profile)] = &[
    ("local", Profile::Local),
    ("lan", Profile::Lan),
    ("wan", Profile::Wan),
    ("pause-tolerant", Profile::PauseTolerant),
];

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn load_text(name: &str, text: &str) -> Result<ClusterConfig, ConfigError> {
        let path = std::env::temp_dir().join(format!("rpcnet-{}-{name}.toml", std::process::id()));
        fs::write(&path, text).expect("written");
        let config = ClusterConfig::from_file(&path);
        fs::remove_file(&path).expect("removed");
        config?.build()
    }

    #[test]
    fn loads_the_settings_of_a_node() {
        let key = "5a".repeat(32);
        let config = load_text(
            "node",
            &format!(
                "[cluster]\nnode_id = 'a'\nkeyring = ['{key}']\nseeds = ['one:1', 'two:2']\ntags = {{ role = 'worker' }}\n\
                 profile = 'WAN'\nhistory_size = 50\nadvertise_server_addr = '10.0.0.7:7443'"
            ),
        );
        let config = config.expect("valid");
        let settings = config.settings();
        assert_eq!((settings.seeds.len(), settings.tags.get("role")), (2, Some("worker")));
        assert_eq!((settings.timing.profile, settings.timing.health.history_size), (Profile::Wan, 50));
        assert!(settings.keyring.is_some());
    }

    #[test]
    fn the_example_in_the_book_has_every_key() {
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../book/src/rpcnet.toml");
        let settings = SECTION.read(&Input::from_file(&example).expect("readable")).expect("valid keys");
        let missing: Vec<_> = SECTION.keys.iter().filter(|(key, _)| !settings.contains(key)).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }

    #[test]
    fn errors_contain_the_line_but_no_secret() {
        let error = load_text("seed", "[cluster]\nseeds = ['::']").expect_err("no seed").to_string();
        assert!(error.contains("seed.toml:2: with_seeds: `::`"), "{error}");
        let error = load_text("key", "[cluster]\n\nkey = 'secret'").expect_err("no key").to_string();
        assert!(error.contains("key.toml:3: `key`: invalid cluster key") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn a_secret_in_place_of_a_path_is_not_printed() {
        let digits = "5a".repeat(32);
        let base64 = "q83v/Ej4kPq83vEj4kPq83vEj4kPq83vEj4kPq83vEj=";
        for (key, secret) in [("identity_key", &*digits), ("key", base64), ("keyring", base64)] {
            let error = load_text("pasted", &format!("[cluster]\n{key} = '{secret}'")).expect_err(key).to_string();
            assert!(error.contains(&format!("pasted.toml:2: `{key}`")) && !error.contains(secret), "{error}");
        }
    }

    #[test]
    fn an_empty_key_is_an_error() {
        for setting in ["key = ''", "keyring = []", "keyring = ''", "identity_key = ''"] {
            assert!(load_text("empty", &format!("[cluster]\n{setting}")).is_err(), "{setting}");
        }
    }

    #[test]
    fn files_may_start_with_a_byte_order_mark() {
        let path = std::env::temp_dir().join(format!("rpcnet-{}-marked.key", std::process::id()));
        fs::write(&path, format!("\u{feff}{}\r\n", "5a".repeat(32))).expect("written");
        let config = load_text("marked", &format!("\u{feff}[cluster]\nkey = '{}'", path.display()));
        fs::remove_file(&path).expect("removed");
        assert!(config.expect("valid").settings().keyring.is_some());
    }

    #[test]
    fn tags_may_have_dotted_names_but_no_lists() {
        let config = load_text("dotted", "[cluster]\ntags = { app.version = 1.10 }").expect("valid");
        assert_eq!(config.settings().tags.get("app.version"), Some("1.10"));
        let error = load_text("list", "[cluster]\ntags = { gpus = ['a', 'b'] }").expect_err("a list").to_string();
        assert!(error.contains("list.toml:2: `tags`: the value of `gpus` is a list"), "{error}");
    }

    #[test]
    fn seeds_may_be_separated_by_spaces() {
        let config = load_text("spaces", "[cluster]\nseeds = '127.0.0.1:1 127.0.0.1:2'").expect("valid");
        assert_eq!(config.settings().seeds.len(), 2);
    }
}
