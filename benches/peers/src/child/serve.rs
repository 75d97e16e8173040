//! The child process that runs a server and reports its port.

use std::future::pending;
use std::time::Duration;

use anyhow::Result;

use super::{Ready, runtime, say, setup, task_samples};
use crate::cli::ServeArgs;
use crate::service::Backend;
use crate::systems::{Limit, Setup, System};

/// Runs the server until the process is killed.
pub(super) fn run<S: System>(args: &ServeArgs) -> Result<()> {
    let runtime = runtime(args.common.flavor, S::server_threads())?;
    runtime.block_on(async {
        let limit = args.limit.map(Limit::Fixed).or(args.learned_slots.then_some(Limit::Learned));
        let setup = Setup { limit, ..setup(&args.common) };
        if let Some(redis) = args.redis {
            Backend::redis(redis).await?.install()?;
        }
        if let Some(next) = args.next {
            Backend::next(S::connect(next, &setup).await?).install()?;
        }
        if !args.worker.is_empty() {
            S::balance(&args.worker, &setup).await?.install()?;
        }
        if let Some(connections) = args.pool {
            Backend::pool(connections).install()?;
        }
        if args.yields {
            Backend::Yield.install()?;
        }
        let address = match args.dial {
            Some(director) => S::dial_in(director, &setup).await.map(|()| director)?,
            None if args.director => S::direct(&setup).await?,
            None => S::serve(&setup).await?,
        };
        say(&Ready { port: address.port() })?;
        if let Some(duration) = args.sample_tasks {
            tokio::time::sleep(SAMPLING_DELAY).await;
            say(&task_samples::take(duration).await?)?;
        }
        pending().await
    })
}

/// The time for the client's handshakes, which are not sampled.
pub(crate) const SAMPLING_DELAY: Duration = Duration::from_secs(2);
