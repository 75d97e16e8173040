//! The child process that runs a server and reports its port.

use std::future::pending;

use anyhow::Result;

use super::{Ready, runtime, say, setup};
use crate::cli::ServeArgs;
use crate::service::Backend;
use crate::systems::System;

/// Runs the server until the process is killed.
pub(super) fn run<S: System>(args: &ServeArgs) -> Result<()> {
    let runtime = runtime(args.common.flavor, S::server_threads())?;
    runtime.block_on(async {
        let setup = setup(&args.common);
        if let Some(redis) = args.redis {
            Backend::redis(redis).await?.install()?;
        }
        if let Some(next) = args.next {
            Backend::next(S::connect(next, &setup).await?).install()?;
        }
        if !args.worker.is_empty() {
            S::balance(&args.worker, &setup).await?.install()?;
        }
        let address = S::serve(&setup).await?;
        say(&Ready { port: address.port() })?;
        pending().await
    })
}
