//! Leads the cluster through the phases.

use std::{ops::Range, time::Duration};

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    check::Checker,
    event::{Event, Phase},
    faults::Fault,
    journal::record,
    lab::Lab,
    layout::{ALL_SLOTS, Node, Seed},
};
use crate::Outcome;

const CALM_TIME: Duration = Duration::from_secs(3);
const HEALED_TIME: Duration = Duration::from_secs(5);
const FAULT_INTERVAL_MS: Range<u64> = 1000..3000;

pub(super) async fn run(seed: Seed, duration: Duration) -> Outcome {
    let lab = Lab::start(seed).await?;
    let mut random = StdRng::seed_from_u64(seed.0);
    let mut fork = || StdRng::seed_from_u64(random.random());
    lab.settle().await?;

    record(Event::Phase(Phase::Calm));
    sleep(CALM_TIME).await;
    rest(&lab, Phase::Baseline).await?;

    record(Event::Phase(Phase::Graceful));
    restart_in_turn(&lab, fork(), Instant::now() + duration / 4).await?;

    record(Event::Phase(Phase::Faults));
    let end = Instant::now() + duration / 2;
    tokio::try_join!(disturb(&lab, Fault::any, fork(), end), disturb(&lab, Fault::any, fork(), end))?;
    // Restarts would hide leaks.
    let end = end + duration / 4;
    tokio::try_join!(disturb(&lab, Fault::outage, fork(), end), disturb(&lab, Fault::outage, fork(), end))?;
    lab.settle().await?;
    finish_earlier_calls(&lab).await?;
    lab.settle().await?;

    record(Event::Phase(Phase::Healed));
    sleep(HEALED_TIME).await;
    rest(&lab, Phase::Rest).await?;
    lab.wait_for(|cluster| cluster.leaks().is_empty()).await?;

    for phase in Node::DIRECTORS.map(Phase::Capacity) {
        record(Event::Phase(phase));
        lab.wait_for(|cluster| cluster.calls_in(phase) == ALL_SLOTS && cluster.is_idle()).await?;
    }
    lab.settle().await
}

/// Waits for the calls in flight while the load continues, so that they end in the current phase.
async fn finish_earlier_calls(lab: &Lab) -> Outcome {
    let last = std::cell::OnceCell::new();
    lab.wait_for(|cluster| cluster.have_returned(*last.get_or_init(|| cluster.last_call()))).await
}

/// Stops the load, and waits for a sample of each idle process.
async fn rest(lab: &Lab, phase: Phase) -> Outcome {
    record(Event::Phase(phase));
    lab.wait_for(Checker::is_idle).await?;
    lab.settle().await
}

/// Restarts the directors and workers like a rolling update, which waits for each new process.
async fn restart_in_turn(lab: &Lab, mut random: StdRng, end: Instant) -> Outcome {
    let mut nodes = [&Node::DIRECTORS[..], &Node::WORKERS].concat();
    nodes.shuffle(&mut random);
    for node in nodes.into_iter().cycle().take_while(|_| Instant::now() < end) {
        sleep(Duration::from_millis(FAULT_INTERVAL_MS.start)).await;
        Fault::graceful(&mut random, node).run(lab, end).await?;
        lab.settle().await?;
    }
    finish_earlier_calls(lab).await
}

/// Causes one fault after another.
async fn disturb(lab: &Lab, choose: fn(&mut StdRng) -> Fault, mut random: StdRng, end: Instant) -> Outcome {
    while Instant::now() < end {
        choose(&mut random).run(lab, end).await?;
        let pause = Duration::from_millis(random.random_range(FAULT_INTERVAL_MS));
        sleep_until(end.min(Instant::now() + pause)).await;
    }
    Ok(())
}
