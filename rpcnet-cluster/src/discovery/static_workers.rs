//! A fixed list of workers.

use std::{collections::HashSet, future::pending, net::SocketAddr};

use rpcnet::Target;

use super::{WorkerSink, WorkerSource};
use crate::{NodeId, balance::WorkerInfo};

/// A fixed list of workers.
///
/// Unresponsive workers get no calls until they respond again, as with any other source.
///
/// ```
/// use rpcnet::ClientConfig;
/// use rpcnet_cluster::{ClusterClient, StaticWorkers, WorkerInfo};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let mut near = WorkerInfo::at("127.0.0.1:7946".parse()?);
/// near.tags = near.tags.with("zone", "eu")?;
/// let workers = StaticWorkers::new([near, WorkerInfo::at("127.0.0.1:7948".parse()?)]);
/// let cluster = ClusterClient::new(workers, ClientConfig::development().build()?);
/// let channel = cluster.channel("zone=eu");
/// # let _ = channel; Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct StaticWorkers(Vec<WorkerInfo>);

impl StaticWorkers {
    /// Creates a source with these workers.
    pub fn new(workers: impl IntoIterator<Item = WorkerInfo>) -> Self {
        Self(workers.into_iter().collect())
    }

    /// Creates a source with the workers at these [targets](Target), without tags.
    ///
    /// A worker's name is the text of its target, without the query of a URL. A number is appended if that name is
    /// taken. Use [`WorkerInfo::from_target`] to choose the names.
    ///
    /// ```
    /// let workers = rpcnet_cluster::StaticWorkers::from_targets(["tcp://10.0.0.7:7443", "wss://gpu-1.example/rpc"]);
    /// ```
    pub fn from_targets(targets: impl IntoIterator<Item = impl Into<Target>>) -> Self {
        let mut seen = HashSet::new();
        let mut names = HashSet::new();
        let mut workers = Vec::new();
        for target in targets.into_iter().map(Into::into).filter(|target| seen.insert(target.clone())) {
            let text = target.to_string();
            let name = (1..).filter_map(|number| name_of(&text, number)).find(|name| names.insert(name.clone()));
            workers.extend(name.map(|name| WorkerInfo::from_target(name, target)));
        }
        Self(workers)
    }
}

/// Returns the name of the `number`th worker whose target has this text. Shortens a text that is too long for a name.
fn name_of(text: &str, number: usize) -> Option<NodeId> {
    let suffix = if number == 1 { String::new() } else { format!("#{number}") };
    let text = text.replace(char::is_control, "?");
    let end = text.floor_char_boundary(NodeId::MAX_BYTES - suffix.len());
    NodeId::new(&format!("{}{suffix}", &text[..end])).ok()
}

impl FromIterator<SocketAddr> for StaticWorkers {
    /// Creates a source with the workers at these addresses, without tags. The addresses are also their names.
    fn from_iter<I: IntoIterator<Item = SocketAddr>>(addrs: I) -> Self {
        Self(addrs.into_iter().map(WorkerInfo::at).collect())
    }
}

impl WorkerSource for StaticWorkers {
    async fn run(self, workers: WorkerSink) {
        if self.0.is_empty() {
            workers.set_empty("the list of `StaticWorkers` is empty")
        } else {
            workers.set(self.0)
        }
        pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_targets_get_different_names() {
        let long = |last: char| format!("unix:/{}{last}", "ä".repeat(40));
        let targets =
            ["tcp://a.example:1".to_owned(), "tcp://a.example:1".to_owned(), long('1'), long('2'), String::new()];
        let StaticWorkers(workers) = StaticWorkers::from_targets(targets);
        let names: Vec<_> = workers.iter().map(|worker| worker.id.as_str()).collect();
        let shortened = format!("unix:/{}", "ä".repeat(29));
        let numbered = format!("unix:/{}#2", "ä".repeat(28));
        assert_eq!(names, ["tcp://a.example:1", &shortened, &numbered, "#2"]);
    }
}
