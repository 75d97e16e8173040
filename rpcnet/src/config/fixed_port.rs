//! Ties the socket of a fixed local port to a client's configuration, because the port can be bound only once.

use std::any::Any;
use std::sync::{Arc, OnceLock};

/// The state that all connections from a fixed local port share. The carrier defines its type, and creates it.
#[derive(Debug, Default)]
pub(crate) struct FixedPort(OnceLock<Arc<dyn Any + Send + Sync>>);

impl FixedPort {
    /// Returns the state, and creates it on the first call. All calls must use the same type.
    pub(crate) fn state<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let state = self.0.get_or_init(|| Arc::new(T::default()));
        debug_assert!(state.is::<T>(), "only one carrier keeps state for a fixed port");
        Arc::clone(state).downcast().unwrap_or_default()
    }
}
