//! Writes the generated code of `#[rpcnet::service]` to files.
//!
//! A service definition is a Rust file such as `greeting.rpc.rs`, which contains traits with `#[rpcnet::service]` and
//! their types. Each trait gets a directory with the files `mod.rs`, `client.rs`, `server.rs` and `types.rs`. The code
//! is identical to the expansion of the macro, as both use `rpcnet-codegen`.
//!
//! To generate the files in a build script:
//!
//! ```no_run
//! rpcnet_gen::Builder::new()
//!     .input("src/greeting.rpc.rs")
//!     .output("src/generated")
//!     .build()
//!     .expect("a service definition that rpcnet-gen accepts");
//! ```
//!
//! | module | purpose |
//! |---|---|
//! | `input` | reads a service definition; `rules` refuses code that would have a different meaning in the generated files |
//! | `lock` | reads the lock files of services |
//! | `files` | creates the text of the generated files |
//! | `lints` | keeps lints from reporting these files |
//! | `output` | compares the generated files with the existing ones, and writes them |
//! | `builder` | runs these steps for each definition; `report` describes the result |

#[doc(hidden)]
#[path = "command.rs"]
pub mod __command;
mod builder;
mod diagnostic;
mod error;
mod files;
mod folder;
mod input;
mod lints;
mod lock;
mod output;
mod parts;
mod pretty;
mod privacy;
mod report;
mod rules;
mod scope;

pub use builder::Builder;
pub use error::Error;
pub use parts::Parts;
pub use report::{FileState, Report};
