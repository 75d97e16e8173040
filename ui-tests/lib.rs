//! Tests which services `#[rpcnet::service]` accepts, and the compile errors for invalid ones.
//!
//! | directory | content |
//! |---|---|
//! | `pass/` | programs that compile without warnings |
//! | `fail/` | an invalid program for each rule, with the expected errors; named after the rule's function in `rpcnet-macros/codegen/src/check` |
//! | `fixed/` | the corrected version of each program in `fail/` |
//! | `name_conflicts/` | programs that define an item with the name of a generated one |
//! | `definitions/` | services whose files from `rpcnet-gen` compile without warnings |
//! | `editor/` | incomplete programs, compiled with the macro's output for rust-analyzer |
//!
//! `TRYBUILD=overwrite cargo test -p ui-tests ui::` updates the expected errors. `docs/COMPILE-ERRORS.md` is generated
//! from `fail/` and `fixed/`.
