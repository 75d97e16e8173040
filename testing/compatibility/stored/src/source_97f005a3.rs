//! Runs the tests of generated source on the files of 97f005a3. Its imported source equals that of 0e9b6484.

#[path = "generated.rs"]
mod generated;
#[path = "../97f005a3/gen/lamp/mod.rs"]
mod lamp;
