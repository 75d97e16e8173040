//! Checks that the files that released commits have written still open, and that no value is lost.
//!
//! Each folder has the name of the commit that its files belong to. Never change a file. If a format gets new values,
//! add files of the next released commit.
//!
//! | file | origin |
//! |---|---|
//! | `0e9b6484/owners.json` | `key_owners` of each key, among the same five nodes |
//! | `a0e7e6cb/schema.lock` | `rpcnet new`, with `"documented": true`, for the service in `greeting.rs` |
//! | `a0e7e6cb/greeting.proto` | `rpcnet gen proto` for that lock file |
//! | `a0e7e6cb/streams.lock` | the test that `rpcnet-gen` generates, for a service with streams |
//! | `94b79367/import/api.rs` | `rpcnet import` for `orders.proto` in the same folder |
//! | `2a1e2e93/*.lock`, `*.proto` | `rpcnet schema lock` and `rpcnet gen proto` for `testing/languages` |
//! | `2a1e2e93/certs` | `rpcnet cert`, valid from 2020 to 2100 |
//! | `*/sync` | a part of `rpcnet new --python --web`, with `.txt` after each name; the releases between these two write the same formats as 94b79367 |
//! | `94b79367/lossy.lock` | the generated test, for a type with a field that is never written |
//! | `a9b6a053/schema.lock` | `rpcnet schema lock` for the server of `testing/languages` |
//! | `642d6944/schema.lock` | the test that `#[rpcnet::service(lock = "…")]` generates, for the service in `shop.rs` |
//! | `snapshot.json` | `ClusterSnapshot::to_json` of a running cluster, with a different number in each counter |
//! | `cluster.key` | `ClusterKey::generate` and `to_hex` |
//! | `identity.key` | `openssl rand -hex 32`, as the documentation advises |
//! | `ca.pem`, `server*.pem` | the folder `certs`, which has the same certificates in both commits |
//! | `client*.pem` | a self-signed certificate, valid from 2020 to 2100 |
//! | `97f005a3/defaults.toml` | the defaults in the book's reference |
//! | other `*.toml` | every key that the commit accepts, and no earlier one |
//!
//! The tests of `rpcnet-cli` read the files that only the command uses.
//!
//! All keys are public, and are only for these tests.

#![cfg(test)]

mod greeting;
mod keys;
mod lock;
mod owners;
mod settings;
mod shop;
mod snapshots;

use std::path::{Path, PathBuf};

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

fn read(file: &str) -> std::io::Result<String> {
    std::fs::read_to_string(path(file))
}
