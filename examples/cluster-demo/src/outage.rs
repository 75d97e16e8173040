//! The outage scenario: all workers are killed at once and restarted.

use std::{error::Error, time::Duration};

use rustix::process::Signal;
use tokio::time::sleep;

use crate::{report::Figure, scenarios::Demo};

/// Kills all workers and restarts them. Clients must not flood the workers with retries, and must recover quickly.
pub(crate) async fn outage(demo: &mut Demo) -> Result<(), Box<dyn Error>> {
    const SCENARIO: &str = "outage";
    let count = demo.processes.ids().len();
    demo.say("All workers are killed (SIGKILL).")?;
    let (at, attempts_before) = (demo.log.now(), demo.counters.attempts());
    for worker in 0..count {
        demo.processes.signal(worker, Signal::KILL)?;
    }
    for worker in 0..count {
        demo.processes.ended(worker).await?;
    }
    sleep(demo.scenario_time.min(OUTAGE_MAX)).await;
    let calls = demo.log.of(at..demo.log.now()).await.len();
    let out = demo.log.now() - at;
    let attempts = demo.counters.attempts() - attempts_before;
    let beyond_floor = (attempts as f64 - FLOOR * out.as_secs_f64()).max(0.0);
    let ratio =
        Figure::new(SCENARIO, "attempts per call, minus ten per second", beyond_floor / calls.max(1) as f64, "x");
    demo.record(ratio.at_most(1.1).required())?;

    demo.say("All workers are restarted.")?;
    let answered = demo.answered();
    demo.processes.start_all().await?;
    let back = demo.log.now();
    demo.until(|demo| demo.answered().iter().zip(&answered).all(|(now, before)| now > before)).await?;
    let all_work = demo.log.now();
    sleep(SETTLED).await;
    let calls = demo.log.of(back..demo.log.now()).await;
    let last_failure = calls.iter().filter(|call| call.failed.is_some()).map(|call| call.ended()).max();
    let recovered = last_failure.unwrap_or(back).max(all_work) - back;
    let what = "time until every worker responds and no call fails";
    demo.record(Figure::new(SCENARIO, what, recovered.as_secs_f64() * 1e3, "ms").at_most(2_000.0))
}

/// The number of retries per second that are tolerated regardless of the number of calls.
const FLOOR: f64 = 10.0;
const OUTAGE_MAX: Duration = Duration::from_secs(2);
/// The outage is over when no call has failed for this long.
const SETTLED: Duration = Duration::from_millis(500);
