//! Selects the socket and clock code: `cfg(linux)` or `cfg(macos)` on the systems that have their interfaces.
//!
//! With the variable `RPCNET_PORTABLE`, Linux uses the code of macOS instead, so that it can be tested. Other systems
//! share nearly all of that code.

use std::env;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(linux, macos)");
    println!("cargo::rerun-if-env-changed=RPCNET_PORTABLE");
    let is_linux = env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux" || system == "android");
    let is_apple = env::var("CARGO_CFG_TARGET_VENDOR").is_ok_and(|vendor| vendor == "apple");
    if is_linux && env::var_os("RPCNET_PORTABLE").is_none() {
        println!("cargo::rustc-cfg=linux");
    } else if is_linux || is_apple {
        println!("cargo::rustc-cfg=macos");
    }
}
