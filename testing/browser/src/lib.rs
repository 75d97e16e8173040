//! The cases of `testing/conformance` and of `page`, as a module for `run.js`.
#![cfg(feature = "cases")]

#[path = "../../conformance/src/case.rs"]
mod case;
#[path = "../../conformance/src/cases/mod.rs"]
mod cases;
#[path = "../../conformance/src/changes.rs"]
#[allow(dead_code, reason = "the server's part is not used")]
mod changes;
mod page;
mod platform;
#[path = "../../conformance/src/samples.rs"]
mod samples;
#[path = "../../conformance/src/service.rs"]
#[allow(dead_code, reason = "the server's part is not used")]
mod service;

use std::{error::Error, net::SocketAddr, panic};

use wasm_bindgen::prelude::*;

use case::Case;
use platform as carrier;

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = console)]
    fn error(text: &str);
}

fn all() -> Vec<Case<SocketAddr>> {
    [&*cases::all(), page::CASES].concat()
}

#[wasm_bindgen]
pub fn names() -> Vec<String> {
    all().iter().map(|case| case.name.to_owned()).collect()
}

#[wasm_bindgen]
pub async fn run(name: &str, server: &str) -> Result<(), JsError> {
    panic::set_hook(Box::new(|panic| error(&panic.to_string())));
    let case = all().into_iter().find(|case| case.name == name).ok_or_else(|| JsError::new("unknown case"))?;
    (case.run)(server.parse()?).await.map_err(|error| JsError::new(&error.to_string()))
}
