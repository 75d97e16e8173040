//! The `service` macro generates a test that compares this service with its lock file. One method is disabled with
//! `#[cfg]`.

/// The lock file also contains the method that this build does not have.
#[rpcnet::service(lock = "tests/integration/schema_lock/schema.lock")]
pub trait Greeting {
    /// Returns a greeting.
    async fn greet(&self, name: String) -> Result<String, String>;

    /// Is not part of this build.
    #[cfg(any())]
    async fn inspect(&self, name: String) -> Result<Vec<u8>, String>;
}
