//! Tests that fail when s2n-quic changes something that rpcnet works around. The parent module lists them.

mod behaviour;
mod version;
