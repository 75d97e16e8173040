//! Selects the socket and clock code: `cfg(linux)` or `cfg(macos)` on the systems that have their interfaces.
//!
//! With the variable `RPCNET_PORTABLE`, Linux uses the code of macOS instead, so that it can be tested. Other systems
//! share nearly all of that code.
//!
//! `cfg(browser)` is set for WebAssembly, which ignores the features for other carriers. So `cfg(tcp)`,
//! `cfg(websocket)` and `cfg(plugin)` are those features on other targets, and
//! `cfg(qmux)` is set if there is any byte stream.

use std::env;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(linux, macos, browser, plugin, qmux, tcp, websocket)");
    println!("cargo::rerun-if-env-changed=RPCNET_PORTABLE");
    let is_linux = env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux" || system == "android");
    let is_apple = env::var("CARGO_CFG_TARGET_VENDOR").is_ok_and(|vendor| vendor == "apple");
    if is_linux && env::var_os("RPCNET_PORTABLE").is_none() {
        println!("cargo::rustc-cfg=linux");
    } else if is_linux || is_apple {
        println!("cargo::rustc-cfg=macos");
    }
    let is_browser = env::var("CARGO_CFG_TARGET_FAMILY").is_ok_and(|families| families.contains("wasm"));
    let has_tcp = !is_browser && env::var_os("CARGO_FEATURE_TCP").is_some();
    let has_websocket = !is_browser && env::var_os("CARGO_FEATURE_WEBSOCKET").is_some();
    let has_plugin = !is_browser && env::var_os("CARGO_FEATURE_PLUGIN").is_some();
    let aliases = [
        ("browser", is_browser),
        ("plugin", has_plugin),
        ("qmux", is_browser || has_tcp),
        ("tcp", has_tcp),
        ("websocket", has_websocket),
    ];
    for (name, _) in aliases.into_iter().filter(|(_, is_set)| *is_set) {
        println!("cargo::rustc-cfg={name}");
    }
}
