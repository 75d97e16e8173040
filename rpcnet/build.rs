//! Sets `cfg(linux)` on the systems that have Linux's socket interfaces.
//!
//! With the variable `RPCNET_PORTABLE`, Linux uses the code of all other systems instead, so that it can be tested.

use std::env;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(linux)");
    println!("cargo::rerun-if-env-changed=RPCNET_PORTABLE");
    let is_linux = env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux" || system == "android");
    if is_linux && env::var_os("RPCNET_PORTABLE").is_none() {
        println!("cargo::rustc-cfg=linux");
    }
}
