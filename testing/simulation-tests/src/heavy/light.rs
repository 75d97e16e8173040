//! A light client, which measures how much the heavy ones delay it.

use std::{cell::Cell, time::Duration};

use rpcnet::prelude::*;
use tokio::time::{Instant, sleep};

use super::{
    Plan, callers,
    plan::{Burst, Kind, Scale},
    service::{Call, QUIET, Readers, StoreClient},
};

/// The durations of the light client's rounds. A round has one call of each kind, to the methods of the heavy clients.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rounds {
    /// The last round before the heavy clients start.
    pub(super) alone: Duration,
    /// The slowest later round.
    pub(super) beside: Duration,
}

/// Makes rounds of calls until one fails, and records them in `rounds`. Returns the error.
pub(super) async fn run(plan: &Plan, client: Client, rounds: &Cell<Rounds>) -> String {
    let client = StoreClient::new(client).with_timeout(callers::PATIENCE);
    let readers = Readers::default();
    loop {
        let (started, before) = (Instant::now(), rounds.get());
        let is_alone = turmoil::elapsed() + ROUND_MAX < QUIET;
        for burst in calls(plan.scale) {
            if let Err(error) = callers::make(Call { burst, group: GROUP, turn: 0 }, &client, &readers).await {
                return format!("the light client's {:?}: {error}", burst.kind);
            }
        }
        let time = started.elapsed();
        rounds.set(if is_alone {
            Rounds { alone: time, ..before }
        } else {
            Rounds { beside: before.beside.max(time), ..before }
        });
        sleep(turmoil::elapsed() / PAUSE_PART).await;
    }
}

/// Returns the calls of a round. With the default sizes, the `Put` has 200 KiB, and each stream 256 KiB.
fn calls(scale: Scale) -> [Burst; 5] {
    let largest = scale.message_bytes_max();
    let rows = |kind| Burst { items: 64, ..Burst::single(kind, largest / 1024) };
    [
        Burst::single(Kind::Get, 100),
        Burst::single(Kind::Put, largest / 20),
        Burst::single(Kind::Exchange, 4000),
        rows(Kind::Download),
        rows(Kind::Upload),
    ]
}

/// No burst has this index.
const GROUP: (usize, usize) = (usize::MAX, 0);

/// The longest round of a client that is alone.
const ROUND_MAX: Duration = Duration::from_secs(1);

/// The pause between rounds is the simulated time divided by this number, so that long plans stay cheap.
const PAUSE_PART: u32 = 30;
