//! Causes one incident after another, and checks that the logs name each in a few true lines.

use std::{
    collections::BTreeMap,
    fs,
    io::{Write, stdout},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use super::{
    check::Checker,
    event::{Event, Phase},
    faults::{Effect, Fault},
    journal::record,
    lab::Lab,
    layout::{Node, Seed},
    servers::SHUTDOWN_TIMEOUT,
};
use crate::Outcome;

const LINES_MAX: usize = 10;
const DURATION: Duration = Duration::from_secs(8);
/// The time for gossip to spread after an incident.
const AFTERMATH: Duration = Duration::from_secs(4);
/// The calls of an overload, as a multiple of the slots. The last ones expire in the queue.
const OVERLOAD_FACTOR: usize = 10;
/// No incident has these causes.
const FALSE_CAUSES: [&str; 3] = ["IO thread blocked", "gossip packets rejected", "firewall"];

pub(super) async fn run(seed: Seed) -> Outcome {
    let lab = Lab::start(seed).await?;
    let mut logs = Logs::default();
    lab.settle().await?;
    logs.read()?;
    for worker in Node::WORKERS {
        logs.expect(&Node::DIRECTORS, "worker connected", &worker.to_string())?;
    }

    for _ in 0..OVERLOAD_FACTOR {
        record(Event::Phase(Phase::Capacity(Node::Director1)));
    }
    sleep(DURATION).await;
    lab.wait_for(Checker::is_idle).await?;
    logs.check("overload")?;
    logs.expect(&[Node::Director1], "call expired in the queue", "role=worker")?;

    record(Event::Phase(Phase::Faults));
    // Each incident, with the line of the directors and that of the worker itself.
    let incidents = [
        (Node::Worker1, Effect::Drain { limit: SHUTDOWN_TIMEOUT }, "drains", Some("the server is draining")),
        (Node::Worker2, Effect::Stop, "silent", Some("this process did not run")),
        (Node::Worker3, Effect::Kill, "connection to a worker lost", None),
        (Node::Worker1, Effect::Isolate, "silent", None),
    ];
    for (node, effect, seen, own) in incidents {
        Fault { node, effect, duration: DURATION }.run(&lab, Instant::now() + DURATION).await?;
        lab.settle().await?;
        sleep(AFTERMATH).await;
        logs.check(&format!("{effect:?} of {node}"))?;
        logs.expect(&Node::DIRECTORS, seen, &node.to_string())?;
        if let Some(own) = own {
            logs.expect(&[node], own, "")?;
        }
    }
    Ok(())
}

/// The latest lines of each process, and the length of its log.
#[derive(Default)]
struct Logs(BTreeMap<Node, (String, usize)>);

impl Logs {
    fn read(&mut self) -> Outcome {
        for node in Node::ALL {
            let text = fs::read_to_string(format!("{node}.log"))?;
            let (latest, length) = self.0.entry(node).or_default();
            *latest = text[*length..].to_owned();
            *length = text.len();
        }
        Ok(())
    }

    /// Reads the lines of an incident, and checks their number and their causes.
    fn check(&mut self, incident: &str) -> Outcome {
        self.read()?;
        let counts: BTreeMap<_, _> = self.0.iter().map(|(node, (text, _))| (node, text.lines().count())).collect();
        writeln!(stdout(), "{incident}: {counts:?}")?;
        for (node, (text, _)) in &self.0 {
            if counts[node] > LINES_MAX || FALSE_CAUSES.iter().any(|cause| text.contains(cause)) {
                return Err(format!("{node} has logged too much, or a false cause: see {node}.log").into());
            }
        }
        Ok(())
    }

    fn expect(&self, nodes: &[Node], message: &str, subject: &str) -> Outcome {
        let has_line =
            |node: &&Node| self.0[node].0.lines().any(|line| line.contains(message) && line.contains(subject));
        match nodes.iter().find(|node| !has_line(node)) {
            Some(node) => Err(format!("{node} has not logged `{message}` for {subject}").into()),
            None => Ok(()),
        }
    }
}
