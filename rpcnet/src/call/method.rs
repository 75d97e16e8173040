//! Descriptions of methods and services.

use std::{
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
    time::Duration,
};

/// A method of a service. `#[rpcnet::service]` generates one for each method of the trait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Method {
    name: &'static str,
    arguments: &'static [&'static str],
    id: u64,
    idempotent: bool,
    cancellable: bool,
    timeout: Option<Duration>,
    allowed_peers: &'static [&'static str],
    kind: MethodKind,
    resume: Option<&'static str>,
    cursor: Option<&'static str>,
}

/// Whether a method takes or returns a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MethodKind {
    /// One request, one response.
    Unary,
    /// One request, a stream of responses.
    ServerStreaming,
    /// A stream of requests, one response.
    ClientStreaming,
    /// A stream of requests, a stream of responses.
    Bidirectional,
}

impl Method {
    /// Describes a unary method. `name` is its name on the wire, `Service.method`.
    #[doc(hidden)]
    pub const fn new(name: &'static str, arguments: &'static [&'static str]) -> Self {
        let id = method_id(name);
        Self {
            name,
            arguments,
            id,
            idempotent: false,
            cancellable: true,
            timeout: None,
            allowed_peers: &[],
            kind: MethodKind::Unary,
            resume: None,
            cursor: None,
        }
    }

    /// Makes the method return a stream.
    #[doc(hidden)]
    #[must_use]
    pub const fn server_streaming(self) -> Self {
        Self { kind: MethodKind::ServerStreaming, ..self }
    }

    /// Makes the method take a stream of requests.
    #[doc(hidden)]
    #[must_use]
    pub const fn client_streaming(self) -> Self {
        Self { kind: MethodKind::ClientStreaming, ..self }
    }

    /// Makes the method take a stream of requests and return a stream.
    #[doc(hidden)]
    #[must_use]
    pub const fn bidirectional(self) -> Self {
        Self { kind: MethodKind::Bidirectional, ..self }
    }

    /// Marks the method as idempotent.
    #[doc(hidden)]
    #[must_use]
    pub const fn idempotent(self) -> Self {
        Self { idempotent: true, ..self }
    }

    /// Names the argument that says where the stream continues, and makes the method idempotent.
    #[doc(hidden)]
    #[must_use]
    pub const fn resume(self, argument: &'static str) -> Self {
        Self { resume: Some(argument), ..self.idempotent() }
    }

    /// Names the field of the items that replaces the argument of [`Method::resume`].
    #[doc(hidden)]
    #[must_use]
    pub const fn cursor(self, field: &'static str) -> Self {
        Self { cursor: Some(field), ..self }
    }

    /// Lets the handler complete even if the call is cancelled.
    #[doc(hidden)]
    #[must_use]
    pub const fn no_cancel(self) -> Self {
        Self { cancellable: false, ..self }
    }

    /// Sets the default timeout of calls.
    #[doc(hidden)]
    #[must_use]
    pub const fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    /// Restricts the method to callers whose certificate contains one of the names in `peers`.
    #[doc(hidden)]
    #[must_use]
    pub const fn allow(self, peers: &'static [&'static str]) -> Self {
        Self { allowed_peers: peers, ..self }
    }

    /// Returns the method's name on the wire, `Service.method`.
    pub const fn full_name(&self) -> &'static str {
        self.name
    }

    /// Returns the names of the arguments on the wire.
    pub const fn arguments(&self) -> &'static [&'static str] {
        self.arguments
    }

    /// Returns the id that requests contain instead of the method's name. The id is the 64-bit FNV-1a hash of the name.
    pub const fn id(&self) -> u64 {
        self.id
    }

    /// Returns the kind of the method, which tells whether its requests and responses are streams.
    pub const fn kind(&self) -> MethodKind {
        self.kind
    }

    /// Returns whether the method is idempotent, so that a call that may have run can be retried.
    pub const fn is_idempotent(&self) -> bool {
        self.idempotent
    }

    /// Returns the argument that says where the stream continues, if the method has the option `resume`.
    pub const fn resume_argument(&self) -> Option<&'static str> {
        self.resume
    }

    /// Returns the field of the items that contains their position, if the method has the option `cursor`.
    pub const fn cursor_field(&self) -> Option<&'static str> {
        self.cursor
    }

    /// Returns whether the handler is dropped when the call is cancelled or its deadline passes.
    pub const fn is_cancellable(&self) -> bool {
        self.cancellable
    }

    /// Returns the callers that the trait allows, as patterns for
    /// [`PeerIdentity::has_name`](crate::PeerIdentity::has_name). Empty if everyone may call the method.
    pub const fn allowed_peers(&self) -> &'static [&'static str] {
        self.allowed_peers
    }

    /// Returns the timeout that is set in the trait.
    pub const fn default_timeout(&self) -> Option<Duration> {
        self.timeout
    }
}

/// A service and its methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceDescriptor {
    name: &'static str,
    methods: &'static [Method],
}

impl ServiceDescriptor {
    /// Describes the service `name`.
    ///
    /// # Panics
    ///
    /// Panics if two methods have the same id. In a constant this is a compile error.
    #[doc(hidden)]
    pub const fn new(name: &'static str, methods: &'static [Method]) -> Self {
        // rustc evaluates constants slowly, so only a method whose bucket is taken is compared with the earlier ones.
        const BUCKETS: usize = 4096;
        let mut is_taken = [false; BUCKETS];
        let mut index = 0;
        while index < methods.len() {
            let id = methods[index].id;
            let bucket = id as usize % BUCKETS;
            let mut earlier = 0;
            while is_taken[bucket] && earlier < index {
                assert!(
                    methods[earlier].id != id,
                    "two methods of one service have the same id on the wire: rename one with #[rpc(rename = \"…\")]"
                );
                earlier += 1;
            }
            is_taken[bucket] = true;
            index += 1;
        }
        Self { name, methods }
    }

    /// Returns the service's name on the wire.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the methods, in the order in which the trait declares them.
    pub const fn methods(&self) -> &'static [Method] {
        self.methods
    }
}

/// Returns the id of the method `name`, which is the 64-bit FNV-1a hash of the name.
///
/// Requests contain only the id. With 32 bits, a method that the server does not have could by chance have the same id
/// as another method, and the server would call the wrong handler.
pub(crate) const fn method_id(name: &str) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    let bytes = name.as_bytes();
    let mut hash = OFFSET_BASIS;
    let mut at = 0;
    while at < bytes.len() {
        hash = (hash ^ bytes[at] as u64).wrapping_mul(PRIME);
        at += 1;
    }
    hash
}

/// A map whose keys are method ids.
pub(crate) type MethodMap<V> = HashMap<u64, V, BuildHasherDefault<IdHasher>>;

/// Uses method ids as hashes, since they are hashes already.
#[derive(Clone, Default)]
pub(crate) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        debug_assert!(false, "keys are u64, not {bytes:?}");
    }

    fn write_u64(&mut self, id: u64) {
        self.0 = id;
    }
}

/// Returns whether the method with this full name belongs to the health service. Limits let its calls pass, because a
/// failed probe would restart or remove a server that is only busy.
pub(crate) fn is_probe(full_name: &str) -> bool {
    full_name.starts_with("rpcnet.Health.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_fnv_1a() {
        // Test vectors from the FNV specification (draft-eastlake-fnv).
        assert_eq!(method_id(""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(method_id("a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!(method_id("foobar"), 0x8594_4171_f739_67e8);
    }

    #[test]
    #[should_panic(expected = "the same id on the wire")]
    fn duplicate_methods_panic() {
        const METHODS: &[Method] = &[Method::new("S.a", &[]), Method::new("S.a", &[])];
        let _ = ServiceDescriptor::new("S", METHODS);
    }
}
