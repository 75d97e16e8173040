//! A director, workers that dial in, and a stream of tokens that outlives two of its workers: `cargo run -p edge`.
//!
//! All parts run in this process. The user is a plain thread with a blocking client.

mod director;
mod model;
mod worker;

use std::{
    collections::BTreeMap,
    error::Error,
    io::{Write, stdout},
    time::Duration,
};

use rpcnet::{ClientConfig, Identity};

use model::{ModelBlockingClient, Token};

const PROMPT: &str = "each word of this answer arrives once and in order although two of its workers stop";

fn main() -> Result<(), Box<dyn Error>> {
    let runtime = tokio::runtime::Runtime::new()?;
    let [cloud, berlin, lisbon] = ["localhost", "berlin.edge.example", "lisbon.edge.example"];
    let (cloud, berlin, lisbon) =
        (Identity::self_signed([cloud])?, Identity::self_signed([berlin])?, Identity::self_signed([lisbon])?);
    let trusting = || ClientConfig::trusting(&cloud).with_server_name("localhost");
    let (director, in_berlin) = runtime.block_on(director::start(&cloud, &[&berlin, &lisbon]))?;

    let mut workers = BTreeMap::new();
    for (name, identity) in [("berlin-1", &berlin), ("berlin-2", &berlin), ("berlin-3", &berlin), ("impostor", &lisbon)]
    {
        let config = trusting().with_identity(identity.clone()).build()?;
        workers.insert(name, runtime.block_on(worker::start(name, "berlin", director.local_addr(), config))?);
    }
    runtime.block_on(in_berlin.wait_for_workers(3))?;
    writeln!(stdout(), "{} workers have dialed in for Berlin", in_berlin.connected_count())?;

    let model = ModelBlockingClient::connect(director.local_addr(), trusting().build()?)?;
    let mut answer = Vec::new();
    for token in model.answer(PROMPT.into(), 0)? {
        let Token { text, worker } = token?;
        writeln!(stdout(), "{worker}: {text}")?;
        answer.push(text);
        match answer.len() {
            5 => {
                writeln!(stdout(), "--- {worker} stops abruptly")?;
                runtime.block_on(workers[&*worker].shutdown_now());
            }
            10 => {
                writeln!(stdout(), "--- {worker} shuts down")?;
                runtime.block_on(workers[&*worker].shutdown(Duration::from_secs(10)));
            }
            _ => {}
        }
    }
    if answer.join(" ") != PROMPT {
        return Err(format!("the answer is wrong: {answer:?}").into());
    }
    let refusal = workers["impostor"].readiness().err().ok_or("a worker from Lisbon was accepted for Berlin")?;
    writeln!(stdout(), "--- impostor: {refusal}")?;
    Ok(())
}
