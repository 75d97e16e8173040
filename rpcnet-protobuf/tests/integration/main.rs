//! Binds, transcodes and generates through the public interface.

mod binding;
mod calls;
mod common;
mod generating;
mod limits;
mod random;
mod values;
