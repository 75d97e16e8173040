//! Measures how long clients wait on emulated links, for rpcnet and for tonic with and without tuning.

use std::time::Duration;

use anyhow::{Context, Result};

use super::bench::Bench;
use super::children::{ServerChild, argument, report};
use super::link::Link;
use super::network::Network;
use super::plan::{Arrangement, Cell};
use super::plot;
use super::report::{figure, new_table};
use super::stats::Spread;
use crate::cli::{Options, Trip};
use crate::placement::Placement;
use crate::systems::SystemName;

const ZONES: Link =
    Link { round_trip_ms: 1.5, mbit_per_second: 400.0, queue_ms: 2.0, lost_percent: 0.0, late_percent: 0.0 };
const LOSSY_ZONES: Link = Link { lost_percent: 1.0, ..ZONES };
const REGIONS: Link = Link { round_trip_ms: 70.0, queue_ms: 35.0, ..ZONES };
const OCEAN: Link = Link { round_trip_ms: 180.0, mbit_per_second: 200.0, queue_ms: 90.0, ..ZONES };
const HOME: Link = Link { round_trip_ms: 25.0, mbit_per_second: 20.0, queue_ms: 250.0, ..ZONES };
const MOBILE: Link = Link { round_trip_ms: 60.0, mbit_per_second: 20.0, queue_ms: 100.0, ..LOSSY_ZONES };
const REORDERING: Link =
    Link { round_trip_ms: 30.0, mbit_per_second: 100.0, queue_ms: 30.0, lost_percent: 0.0, late_percent: 0.5 };

const ROWS: [(Link, Trip); 10] = [
    (ZONES, Trip::Stream),
    (LOSSY_ZONES, Trip::Tail),
    (REGIONS, Trip::Connect),
    (REGIONS, Trip::Download),
    (REGIONS, Trip::Upload),
    (REGIONS, Trip::Stream),
    (OCEAN, Trip::Stream),
    (HOME, Trip::Beside),
    (MOBILE, Trip::Stream),
    (REORDERING, Trip::Stream),
];

/// The name of each contender, its system, and the kernel's congestion control for TCP.
const CONTENDERS: [(&str, SystemName, &str); 4] = [
    ("rpcnet", SystemName::Rpcnet, "cubic"),
    ("rpcnet-tcp", SystemName::RpcnetTcp, "cubic"),
    ("tonic", SystemName::TonicDefault, "cubic"),
    ("tonic-tuned", SystemName::Tonic, "bbr"),
];

/// The milliseconds that each contender needs for one task on one link.
pub(super) struct Waits {
    pub(super) link: Link,
    pub(super) task: &'static str,
    pub(super) by_system: Vec<(&'static str, Spread)>,
}

pub(super) fn run(options: &Options, arrangement: Arrangement, mut bench: Bench) -> Result<()> {
    // The emulator needs a share of the cores, too.
    let arrangement = Arrangement { placement: Placement::Free, ..arrangement };
    let duration = options.seconds.unwrap_or(DURATION);
    let mut rows = Vec::new();
    for (link, trip) in ROWS {
        let mut times = CONTENDERS.map(|_| Vec::new());
        for round in 0..options.rounds.unwrap_or(ROUNDS) {
            for ((name, system, tcp), times) in CONTENDERS.into_iter().zip(&mut times) {
                bench.now(format!("{link}, {trip}: {name}"));
                // Each measurement gets new namespaces under the same names, because TCP remembers its paths.
                bench.network = Network::loopback();
                bench.network = Network::emulated(link, round as u64, tcp)?;
                let time = measure((system, trip), duration, arrangement, &bench);
                times.push(
                    time.with_context(|| format!("{name} has failed at {trip} with {link}"))?.as_secs_f64() * 1e3,
                );
            }
        }
        let by_system = CONTENDERS.iter().zip(times).map(|((name, ..), times)| (*name, Spread::of(&times))).collect();
        rows.push(Waits { link, task: task(trip), by_system });
    }
    bench.clear();
    print(&rows);
    options.plot.as_ref().map_or(Ok(()), |folder| plot::write_links(folder, &rows))
}

fn measure(
    (system, trip): (SystemName, Trip),
    duration: Duration,
    arrangement: Arrangement,
    bench: &Bench,
) -> Result<Duration> {
    let cell = Cell { connections: CONNECTIONS, ..Cell::echo(system, 0, 1) };
    let server = ServerChild::start(&cell, arrangement, bench, &[])?;
    let mut command = server.client("trip", &cell, arrangement, bench)?;
    argument(&mut command, "--trip", trip);
    argument(&mut command, "--seconds", duration.as_secs_f64());
    report(command)
}

fn task(trip: Trip) -> &'static str {
    match trip {
        Trip::Connect => "connect and call",
        Trip::Download => "response of 3 MB",
        Trip::Upload => "request of 3 MB",
        Trip::Stream => "a MiB of a stream",
        Trip::Beside => "call beside a stream",
        Trip::Tail => "p99 of small calls",
    }
}

fn print(rows: &[Waits]) {
    let mut table = new_table(&[&["link", "task"][..], &CONTENDERS.map(|(name, ..)| name)].concat());
    for row in rows {
        let cell =
            |(_, time): &(_, Spread)| format!("{} ({}-{})", figure(time.median), figure(time.min), figure(time.max));
        table.add_row([row.link.to_string(), row.task.to_owned()].into_iter().chain(row.by_system.iter().map(cell)));
    }
    println!("Milliseconds, as median and range\n\n{table}");
}

/// The connections of [`Trip::Tail`].
const CONNECTIONS: usize = 4;
const DURATION: Duration = Duration::from_secs(3);
const ROUNDS: usize = 5;
