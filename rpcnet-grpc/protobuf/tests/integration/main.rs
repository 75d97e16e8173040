//! Binds, transcodes and generates through the public interface.

mod binding;
mod calls;
mod common;
mod files;
mod flat;
mod generating;
mod json;
mod limits;
mod random;
mod traits;
mod values;
