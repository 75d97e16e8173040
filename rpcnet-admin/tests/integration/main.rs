//! Tests of the endpoint. Tests that install the global recorder are programs of their own, beside this folder.

mod dashboard;
#[cfg(target_os = "linux")]
mod handover;
