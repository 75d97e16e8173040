//! Finds rpcnet workers on platforms that already know them, so that a cluster needs no gossip.
//!
//! Each platform is a feature, and none is enabled by default. Pass a source to
//! [`ClusterClient::new`](rpcnet_cluster::ClusterClient::new).
//!
//! | feature | source | finds |
//! |---|---|---|
//! | `dns-srv` | `SrvWorkers` | the workers in the SRV records of a DNS name |
//! | `etcd` | `EtcdWorkers` | the workers that have registered themselves in etcd with `EtcdRegistration` |
//! | `kubernetes` | `KubernetesWorkers` | the pods of a Kubernetes service; selects the version `latest` of `k8s-openapi` |
//! | `kubernetes-any-version` | `KubernetesWorkers` | the pods of a Kubernetes service, for a program that selects a version of `k8s-openapi` itself |
//!
//! While a platform is unreachable, a source keeps the last known workers. It logs a warning when an outage begins, and
//! the number of failed requests when it ends. If the platform is unreachable from the start, the source reports that
//! there are no workers, so that calls fail instead of waiting. A source has at most 10,000 workers.
//!
//! The workers are plain servers, without `enable_cluster`, a cluster key or a second port. Clients learn the load of
//! workers from their responses, and avoid an unresponsive worker without waiting for the platform.

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "etcd")]
mod etcd;
#[cfg(feature = "kubernetes-any-version")]
mod kubernetes;
#[cfg(any(feature = "dns-srv", feature = "etcd", feature = "kubernetes-any-version"))]
mod outage;
#[cfg(any(feature = "dns-srv", feature = "etcd", feature = "kubernetes-any-version"))]
mod reporter;
#[cfg(feature = "dns-srv")]
mod srv;

#[cfg(feature = "etcd")]
pub use etcd::{Etcd, EtcdBuilder, EtcdRegistration, EtcdWorkers};
#[cfg(feature = "kubernetes-any-version")]
pub use kubernetes::KubernetesWorkers;
#[cfg(feature = "dns-srv")]
pub use srv::SrvWorkers;
