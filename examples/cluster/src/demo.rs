//! The complete demo: starts a director, two workers and clients, and kills workers during streams.

use std::{
    error::Error,
    io::{Write, stdout},
    time::Duration,
};

use tokio::{sync::mpsc, time::timeout};

use crate::processes::Processes;

const WORKERS: [&str; 2] = ["worker-a", "worker-b"];

/// Runs the demo. Fails if a client loses a token, receives one twice, or waits for too long.
pub(crate) async fn run() -> Result<(), Box<dyn Error>> {
    let (lines, received) = mpsc::channel(64);
    let mut demo = Demo { processes: Processes::new(lines), received, director: String::new() };

    say("A director and two workers start. Workers find the director by gossip.")?;
    demo.processes.start("director", "director", &[("DIRECTOR_ADDR", "127.0.0.1:0")])?;
    let ready = demo.until("the director is ready", |_, line| line.contains("Director ready")).await?.1;
    demo.director = ready.rsplit(' ').next().unwrap_or_default().to_owned();
    for label in WORKERS {
        demo.start_worker(label, &[])?;
    }
    demo.until("the director knows both workers", |_, line| line.contains("2 workers available")).await?;

    say("A client streams tokens, directly and through the director. Each time, its worker is killed half-way.")?;
    for way in ["direct", "relayed"] {
        demo.start_client(way)?;
        let half_way = |name: &str, line: &str| name == "client" && line.contains("total=40)") && line.contains(way);
        let (_, line) = demo.until("half of the tokens have arrived", half_way).await?;
        let worker = line.rsplit(' ').next().unwrap_or_default().to_owned();
        say(&format!("{worker} is killed."))?;
        demo.processes.kill(&worker).await?;
        let all = |name: &str, line: &str| name == "client" && line.contains("tokens received") && line.contains(way);
        demo.until("all tokens have arrived", all).await?;
        demo.processes.stop("client").await?;
        say(&format!("{worker} is restarted."))?;
        demo.start_worker(&worker, &[])?;
        let ready = |name: &str, line: &str| name == worker && line.contains("is running and ready");
        demo.until("the worker is ready", ready).await?;
    }

    say("Both workers restart with simulated failures, at least one during each stream.")?;
    for label in WORKERS {
        demo.processes.stop(label).await?;
        demo.start_worker(label, &[("WORKER_FAILURE_ENABLED", "true"), ("WORKER_FAILURE_SECONDS", "1.4,0.3,0.4")])?;
        demo.until("the worker is ready", |name, line| name == label && line.contains("is running and ready")).await?;
    }
    demo.start_client("direct,relayed")?;
    let mut breaks = 0;
    let count = |name: &str, line: &str| {
        breaks += u32::from(name == "client" && line.contains("resuming at token"));
        name == "client" && line.contains("tokens received relayed")
    };
    demo.until("all tokens have arrived", count).await?;
    demo.processes.stop("client").await?;
    if breaks == 0 {
        return Err("no stream was interrupted, so the demo shows nothing".into());
    }
    say(&format!("Interruptions of the direct stream: {breaks}. No token was lost or duplicated."))?;
    for name in WORKERS.into_iter().chain(["director"]) {
        demo.processes.stop(name).await?;
    }
    Ok(())
}

struct Demo {
    processes: Processes,
    received: mpsc::Receiver<(String, String)>,
    /// The director's address.
    director: String,
}

impl Demo {
    fn start_worker(&mut self, label: &str, more: &[(&str, &str)]) -> Result<(), Box<dyn Error>> {
        let own = [("WORKER_LABEL", label), ("WORKER_ADDR", "127.0.0.1:0"), ("DIRECTOR_ADDR", &self.director)];
        self.processes.start(label, "worker", &[&own, more].concat())
    }

    fn start_client(&mut self, ways: &str) -> Result<(), Box<dyn Error>> {
        self.processes.start("client", "client", &[("DIRECTOR_ADDR", &self.director), ("CLIENT_STREAMS", ways)])
    }

    /// Prints the output of the processes until `is_it` accepts a line, and returns this line.
    async fn until(
        &mut self,
        what: &str,
        mut is_it: impl FnMut(&str, &str) -> bool,
    ) -> Result<(String, String), Box<dyn Error>> {
        let search = async {
            while let Some((name, line)) = self.received.recv().await {
                writeln!(stdout(), "[{name}] {}", line.trim())?;
                if name == "client" && line.contains("ERROR") {
                    return Err(format!("{name} failed: {line}").into());
                }
                if is_it(&name, &line) {
                    return Ok((name, line));
                }
            }
            Err("every process has ended".into())
        };
        timeout(TIMEOUT, search).await.map_err(|_| format!("timed out after {TIMEOUT:?}, waiting until {what}"))?
    }
}

fn say(text: &str) -> Result<(), Box<dyn Error>> {
    Ok(writeln!(stdout(), "\n--- {text}")?)
}

const TIMEOUT: Duration = Duration::from_secs(30);
