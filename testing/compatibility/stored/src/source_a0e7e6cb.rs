//! Runs the tests of generated and imported source on the files of a0e7e6cb.

#[path = "generated.rs"]
mod generated;
#[path = "import.rs"]
mod import;
#[rustfmt::skip]
#[path = "../a0e7e6cb/import/api.rs"]
mod imported;
#[path = "../a0e7e6cb/gen/lamp/mod.rs"]
mod lamp;
