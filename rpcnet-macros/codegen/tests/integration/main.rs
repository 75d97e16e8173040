//! Tests of the generated code and of the errors for invalid traits.

mod golden;
mod lock;
mod mistakes;
mod size;
