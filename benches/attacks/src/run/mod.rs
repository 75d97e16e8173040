//! Runs the attacks one after the other and reports them.

mod children;
mod probe;
mod report;

use std::{fs::File, thread::sleep, time::Duration};

use anyhow::{Context, Result, ensure};

use self::{
    children::{Attacker, Bystander, Server},
    probe::Usage,
    report::Outcome,
};
use crate::{
    attacks::{ATTACKS, Attack},
    cli::{Carrier, Options},
};

/// Runs the selected attacks. Returns whether the server stayed within all limits.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let possible = ATTACKS.iter().filter(|attack| attack.applies_to(options.carrier));
    if options.list {
        possible.for_each(|attack| println!("{:<22} {}", attack.name, attack.about));
        return Ok(true);
    }
    let chosen = match options.attacks.is_empty() {
        true => possible.collect(),
        false => options.attacks.iter().map(|name| Attack::find(name)).collect::<Result<Vec<_>>>()?,
    };
    for attack in &chosen {
        ensure!(attack.applies_to(options.carrier), "the attack `{}` needs UDP; use --carrier quic", attack.name);
    }
    // Each TCP connection takes a file descriptor. The child processes inherit the limit.
    let files_max = rlimit::increase_nofile_limit(FILES_MIN)?;
    ensure!(options.carrier == Carrier::Quic || files_max >= FILES_MIN, "raise `ulimit -Hn` to {FILES_MIN}");
    let mut outcomes = Vec::new();
    for attack in chosen {
        eprintln!("{}: {}", attack.name, attack.about);
        let outcome = measure(attack, options).with_context(|| format!("measuring {}", attack.name))?;
        outcome.missed.iter().for_each(|missed| eprintln!("    {missed}"));
        outcomes.push(outcome);
    }
    println!("{}", report::table(&outcomes));
    if let Some(path) = &options.json {
        serde_json::to_writer_pretty(File::create(path).context("creating the JSON file")?, &outcomes)?;
    }
    Ok(outcomes.iter().all(|outcome| outcome.missed.is_empty()))
}

/// Runs one attack against a new server.
fn measure(attack: &'static Attack, options: &Options) -> Result<Outcome> {
    let server = Server::start(options.carrier)?;
    let mut bystander = Bystander::start(server.address, options.carrier)?;
    // The first second warms up caches and connections.
    sleep(Duration::from_secs(1));
    bystander.report()?;
    sleep(Duration::from_secs(options.quiet_seconds));
    let quiet = bystander.report()?;

    let length = attack.length(options.seconds);
    let before = Usage::of(server.id())?;
    let attacker = Attacker::start(attack.name, server.address, length, options)?;
    let exhausted = probe::watch(server.id(), length);
    let after = Usage::of(server.id()).ok();
    let during = bystander.report()?;
    let observations = if exhausted { Default::default() } else { attacker.finish()? };
    sleep(RECOVERY);
    let memory_later = Usage::of(server.id()).map_or(0, |usage| usage.memory);
    let measured =
        report::Measured { quiet, during, observations, before, after, memory_later, log: server.log_lines() };
    Ok(Outcome::new(attack, length, measured))
}

/// The pause after an attack before the memory is measured again.
const RECOVERY: Duration = Duration::from_secs(2);

/// The number of open files that `many-connections` needs.
const FILES_MIN: u64 = 13_000;
