//! Binds, transcodes and generates through the public interface.

mod common;
mod random;
