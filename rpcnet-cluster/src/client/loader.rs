//! The section `[cluster_client]` of configuration files. Requires the feature `config`.

use std::path::Path;

use rpcnet::{
    __config::{Input, Section},
    ClientConfig,
};

use super::{ClusterClient, ClusterClientBuilder};
use crate::{ConfigError, LoadBalancingStrategy, WorkerSource, balance::Subset};

impl ClusterClient {
    /// Returns a [`builder`](Self::builder) with the settings of the table `[cluster_client]` of a TOML file, and of
    /// the environment variables that start with `RPCNET_CLUSTER_CLIENT_`.
    ///
    /// Environment variables take precedence over the file, and methods of the builder over both. The book lists the
    /// keys in its chapter about configuration. Requires the feature `config`.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// use rpcnet::ClientConfig;
    /// use rpcnet_cluster::{ClusterClient, DnsWorkers};
    ///
    /// let workers = DnsWorkers::new("workers.example.com:7443")?;
    /// let config = ClientConfig::from_file("rpcnet.toml")?.build()?;
    /// let client = ClusterClient::from_file(workers, config, "rpcnet.toml")?.start();
    /// # drop(client); Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] if the file can't be read, a key is unknown, or a value has the wrong type.
    pub fn from_file<S: WorkerSource>(
        source: S,
        config: ClientConfig,
        path: impl AsRef<Path>,
    ) -> Result<ClusterClientBuilder<S>, ConfigError> {
        load(Self::builder(source, config), &Input::from_file(path.as_ref())?)
    }

    /// Returns a [`builder`](Self::builder) with the settings of the environment variables that start with
    /// `RPCNET_CLUSTER_CLIENT_`.
    ///
    /// If the variable `RPCNET_CONFIG` is set to the path of a file, its settings apply as well: see
    /// [`from_file`](Self::from_file). Requires the feature `config`. To read the connection settings in `config` from
    /// the environment too, use [`ClientConfig::from_env`].
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Setting`] like [`from_file`](Self::from_file).
    pub fn from_env<S: WorkerSource>(source: S, config: ClientConfig) -> Result<ClusterClientBuilder<S>, ConfigError> {
        load(Self::builder(source, config), &Input::from_env()?)
    }
}

fn load<S: WorkerSource>(
    builder: ClusterClientBuilder<S>,
    input: &Input,
) -> Result<ClusterClientBuilder<S>, ConfigError> {
    let section = ClusterClientBuilder::SECTION;
    section.apply(&section.read(input)?, builder)
}

impl<S: WorkerSource> ClusterClientBuilder<S> {
    const SECTION: Section<Self> = Section {
        name: "cluster_client",
        keys: &[
            ("strategy", |builder, value| Ok(builder.with_strategy(value.one_of(STRATEGIES)?))),
            ("zone", |builder, value| Ok(builder.with_zone(value.string()?))),
            ("subset", |builder, value| {
                let [client, size] = value.pair()?;
                Ok(builder.with_subset(Subset::new(client.string()?, size.parse()?)))
            }),
            ("max_attempts", |builder, value| Ok(builder.with_max_attempts(value.parse()?))),
            ("retry_budget", |builder, value| {
                let [retries, extra_per_second] = value.pair()?;
                Ok(builder.with_retry_budget(retries.parse()?, extra_per_second.parse()?))
            }),
            ("hedging", |builder, value| Ok(builder.with_hedging(value.parse()?))),
            ("max_hedge_ratio", |builder, value| Ok(builder.with_max_hedge_ratio(value.parse()?))),
            ("load_shedding", |builder, value| Ok(builder.with_load_shedding(value.parse()?))),
            ("abort_on_node_failure", |builder, value| Ok(builder.with_abort_on_node_failure(value.parse()?))),
            ("connect_timeout", |builder, value| Ok(builder.with_connect_timeout(value.duration()?))),
        ],
    };
}

const STRATEGIES: &[(&str, LoadBalancingStrategy)] = &[
    ("round-robin", LoadBalancingStrategy::RoundRobin),
    ("random", LoadBalancingStrategy::Random),
    ("least-request", LoadBalancingStrategy::LeastRequest),
    ("peak-ewma", LoadBalancingStrategy::PeakEwma),
    ("weighted", LoadBalancingStrategy::Weighted),
    ("zone-aware", LoadBalancingStrategy::ZoneAware),
    ("affinity", LoadBalancingStrategy::Affinity),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StaticWorkers;

    #[test]
    fn the_example_in_the_book_has_every_key() {
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../book/src/rpcnet.toml");
        let section = ClusterClientBuilder::<StaticWorkers>::SECTION;
        let settings = section.read(&Input::from_file(&example).expect("readable")).expect("valid keys");
        let missing: Vec<_> = section.keys.iter().filter(|(key, _)| !settings.contains(key)).collect();
        assert!(missing.is_empty(), "{missing:?}");

        let config = ClientConfig::development().build().expect("valid");
        let _builder = ClusterClient::from_file(StaticWorkers::new([]), config, &example).expect("valid values");
    }
}
