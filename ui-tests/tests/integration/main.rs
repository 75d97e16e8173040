//! Tests of the macro's errors, and of the documents and the layout of the repository.

// For `pass/renamed_dependency.rs`.
pub extern crate rpcnet as renamed;

mod architecture;
mod compiler;
mod defaults;
mod definitions;
mod failure_scenarios;
mod fixed;
mod lints;
mod lock;
mod page;
pub mod pass;
mod rules;
mod ui;
mod warnings;
