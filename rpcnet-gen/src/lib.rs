//! Writes the generated code of `#[rpcnet::service]` to files.
//!
//! A service definition is a Rust file such as `greeting.rpc.rs`, which contains traits with `#[rpcnet::service]` and
//! their types. Each trait gets a directory with the files `mod.rs`, `client.rs`, `server.rs` and `types.rs`. The code
//! is identical to the expansion of the macro, as both use `rpcnet-codegen`.
//!
//! Each directory is named after its trait. For `impl Accounts`, the directory is `accounts_api`, and the struct and
//! its block are in `types.rs`. Only the services are expanded, and the code that all services share comes from macros
//! of rpcnet. A new method only adds lines to the files, unless it takes a name that they use, such as `connect` or
//! `C`.
//!
//! # The command
//!
//! `rpcnet-gen --input src/greeting.rpc.rs --output src/generated` writes the files. `rpcnet gen` does the same.
//!
//! | option | effect |
//! |---|---|
//! | `--check` | writes nothing, and fails with a diff if the files are outdated; use it in CI |
//! | `--types-only` | writes only the types, for example for a crate that client and server share |
//! | `--client-only`, `--server-only` | writes only one side; the parent module must provide the types |
//!
//! # In a build script
//!
//! Add `rpcnet-gen = { path = "../rpcnet/rpcnet-gen" }` to `[build-dependencies]`, and call this in `build.rs`:
//!
//! ```no_run
//! rpcnet_gen::Builder::new()
//!     .input("src/greeting.rpc.rs")
//!     .output("src/generated")
//!     .build()
//!     .expect("a service definition that rpcnet-gen accepts");
//! ```
//!
//! # Lints
//!
//! The files allow lints such as `dead_code` and `unused_imports`, because a program rarely uses all generated items.
//! If your crate forbids one of these lints, rustc reports that the `allow` is "incompatible with previous forbid".
//! Repeat the attribute at the top of the definition, with the names of lints instead of groups:
//! `#![forbid(dead_code)]`. The files then do not allow this lint, and the lint reports only the items that you have
//! written. With `unreachable_pub`, export the generated module.
//!
//! # Private modules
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
