//! Finds workers by the EndpointSlices of a Kubernetes service.

mod slices;
mod watch;

use kube::{Client, Config};
use rpcnet_cluster::{Tags, WorkerSink, WorkerSource};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use tokio::time::sleep;

use crate::reporter::Reporter;
use slices::Service;
use watch::{SILENCE_MAX, Watch};

/// Finds the pods of a Kubernetes service. Changes arrive within a fraction of a second, because the source watches the
/// service's EndpointSlices instead of polling.
///
/// The program runs in a pod, whose service account must be allowed to `list` and `watch` `endpointslices` in the API
/// group `discovery.k8s.io`. The service may be headless or not, since clients connect to the pods themselves.
///
/// | pod | worker |
/// |---|---|
/// | the readiness probe succeeds | gets calls |
/// | the readiness probe fails | not reported, even with `publishNotReadyAddresses` |
/// | terminating, but ready | draining |
/// | name | its name, such as `worker-7d9f-x2x5b` |
/// | zone of the node | tag `zone` |
///
/// If the API server is unreachable, the known workers are kept. The source needs Kubernetes 1.21 or later. It is
/// tested with a real API server and its controller for EndpointSlices, but not in a cluster with running pods.
///
/// The certificates of the workers must contain `SERVICE.NAMESPACE.svc`, unless the client has a
/// [server name](rpcnet::ClientConfigBuilder::with_server_name).
///
/// ```
/// use rpcnet::ClientConfig;
/// use rpcnet_cluster::ClusterClient;
/// use rpcnet_discovery::KubernetesWorkers;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// // The port `calls` of the service `workers`.
/// let workers = KubernetesWorkers::new("workers", "calls");
/// let cluster = ClusterClient::new(workers, ClientConfig::development().build()?);
/// # let _ = cluster; Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct KubernetesWorkers {
    service: String,
    port_name: String,
    namespace: Option<String>,
    api_server: Option<String>,
    tags: Tags,
}

impl KubernetesWorkers {
    /// Creates a source for the pods of a service. `port_name` is the name of a port of the service, or empty if the
    /// port has no name.
    ///
    /// Clients connect to a UDP port with QUIC, and to a TCP port with `tcp://`, which requires the feature `tcp` of
    /// the crate `rpcnet`. For a TCP port, the workers also need `with_tcp_fallback`.
    pub fn new(service: impl Into<String>, port_name: impl Into<String>) -> Self {
        let service = service.into();
        let port_name = port_name.into();
        Self { service, port_name, namespace: None, api_server: None, tags: Tags::default() }
    }

    /// Sets the namespace of the service (default: that of the program's pod).
    ///
    /// If the program runs in another namespace, add its service account to the `subjects` of the role binding in the
    /// service's namespace.
    #[must_use]
    pub fn with_namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Sets the URL of a proxy for the API server, such as `http://localhost:8001` for `kubectl proxy` (default: none).
    /// The proxy adds the credentials to the requests.
    ///
    /// By default, the source uses the address and the service account of the program's pod.
    ///
    /// Outside of the Kubernetes cluster, also call [`with_namespace`](Self::with_namespace). The program must be able
    /// to reach the pods.
    #[must_use]
    pub fn with_api_proxy(mut self, url: impl Into<String>) -> Self {
        self.api_server = Some(url.into());
        self
    }

    /// Sets the tags of all workers (default: none). The tag `zone` is replaced by the zone of the pod's node.
    #[must_use]
    pub fn with_tags(mut self, tags: Tags) -> Self {
        self.tags = tags;
        self
    }

    /// Returns a client for the API server, and the namespace of the service.
    fn connect(&self) -> Result<(Client, String), Box<dyn std::error::Error + Send + Sync>> {
        install_crypto_provider();
        let mut config = match &self.api_server {
            Some(url) => {
                let mut config = Config::new(url.parse()?);
                if config.cluster_url.scheme_str() == Some("http") {
                    // With `None`, kube would require the system's certificates, which small container images lack.
                    config.root_cert = Some(Vec::new());
                }
                config
            }
            None => Config::incluster()?,
        };
        config.read_timeout = Some(SILENCE_MAX);
        config.default_retry = false;
        let namespace = self.namespace.clone().unwrap_or_else(|| config.default_namespace.clone());
        Ok((Client::try_from(config)?, namespace))
    }
}

impl WorkerSource for KubernetesWorkers {
    async fn run(self, workers: WorkerSink) {
        let mut reporter = Reporter::new(format!("EndpointSlices of {}", self.service), workers);
        let (client, namespace) = loop {
            match self.connect() {
                Ok(connected) => break connected,
                Err(error) => sleep(reporter.on_failure(&error)).await,
            }
        };
        let service = Service {
            port_name: &self.port_name,
            server_name: format!("{}.{namespace}.svc", self.service).into(),
            tags: &self.tags,
        };
        Watch::new(client, &namespace, &self.service, service, reporter).run().await;
    }
}

/// Selects a cryptography provider if the program has not done this, because kube panics if several are compiled in.
fn install_crypto_provider() {
    if CryptoProvider::get_default().is_none() {
        // Fails only if another thread has selected one in the meantime.
        let _ = aws_lc_rs::default_provider().install_default();
    }
}
