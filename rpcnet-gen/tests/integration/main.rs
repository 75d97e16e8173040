//! Tests of the command and of the files that it writes.

mod command_line;
mod committed;
mod expansion;
