//! Checks that the generated code passes the lints that the trait alone passes, even if they are forbidden.
//!
//! `cargo test` checks the lints of rustc, and `cargo clippy --all-targets` checks the lints of clippy.
#![deny(warnings, clippy::pedantic, clippy::nursery)]

/// A user.
#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
pub struct User {
    /// The number of the user.
    pub id: u64,
}

/// An alias of `Result`.
pub type Outcome<T> = Result<T, String>;

/// The services. serde's derives would not pass these lints.
#[forbid(
    dead_code,
    deprecated,
    missing_copy_implementations,
    missing_debug_implementations,
    missing_docs,
    non_camel_case_types,
    non_snake_case,
    non_upper_case_globals,
    private_bounds,
    private_interfaces,
    unnameable_types,
    unreachable_pub,
    unused_imports,
    unused_mut,
    unused_results,
    unused_variables,
    clippy::exhaustive_structs,
    clippy::too_many_arguments,
    clippy::used_underscore_binding
)]
pub mod services {
    use rpcnet::prelude::{Stream, Streaming};

    use super::{Outcome, User};

    /// Has each form of return type.
    #[rpcnet::service(blocking)]
    pub trait Users {
        /// Returns a `Result`.
        async fn find(&self, _name: String, limit: usize) -> Result<User, String>;
        /// Returns an alias.
        async fn first(&self) -> Outcome<User>;
        /// Returns a struct.
        async fn owner(&self) -> User {
            User { id: 0 }
        }
        /// Ignores its arguments.
        async fn count(&self, _hint: u8, _users: Streaming<User>) -> u64 {
            0
        }
        /// Returns nothing.
        async fn import(&self, users: Streaming<User>);
        /// Returns a stream.
        #[rpc(resume = after, cursor = id)]
        async fn watch(&self, after: u64) -> impl Stream<Item = User>;
        /// Returns a stream in an alias.
        async fn check(&self, users: Streaming<User>) -> Outcome<impl Stream<Item = User>>;
    }

    /// Is only called, so nothing but the generated server uses the trait.
    #[rpcnet::service]
    trait Remote {
        async fn ping(&self) -> u8;
        async fn unused(&self, user: User);
    }

    #[test]
    fn generated_items_exist() {
        assert_eq!(UsersMethods::SERVICE.methods().len(), 7);
        assert_eq!(RemoteMethods::ping.full_name(), "Remote.ping");
    }
}
