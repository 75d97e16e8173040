//! Tests of each source of workers against a server on loopback.

#[cfg(feature = "etcd")]
mod etcd;
#[cfg(feature = "kubernetes")]
mod kubernetes;
#[cfg(feature = "dns-srv")]
mod srv;
