//! Tests that run the command.

mod bench;
mod call;
mod cert;
mod cluster;
mod common;
mod describe;
mod generate;
mod import;
mod new;
mod probe;
mod schema;
mod scripts;
mod sync;
