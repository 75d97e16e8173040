//! Tests of the store in virtual time, and as processes.

mod history;
mod processes;
mod simulated;
