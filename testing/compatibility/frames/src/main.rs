//! Records the frames between the `conformance` programs of the tree and of a release, and replays them.
//!
//! A replay takes the place of the release. The tree must accept its frames, and must send the frames that the release
//! has accepted. This program uses none of rpcnet's code, so a change of the protocol cannot reach it.

mod frame;
mod link;
mod program;
mod quic;
mod recording;

use std::{collections::BTreeSet, env, error::Error, fs, time::Duration};

use tokio::time::timeout;

use crate::{
    frame::Event,
    link::Link,
    program::Program,
    recording::{Recording, Role},
};

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

const USAGE: &str = "usage: recorded-frames record TREE_PROGRAM RELEASED_PROGRAM FILE | replay TREE_PROGRAM FILE...";

/// The cases with one connection, one call at a time, and small messages that depend on no clock.
const CASES: &[&str] = &[
    "unary",
    "server_streaming",
    "client_streaming",
    "bidirectional",
    "application_error",
    "error_before_stream",
    "error_in_response_stream",
    "error_in_request_stream",
    "unknown_method",
    "undecodable_arguments",
    "unary_metadata",
    "streaming_metadata",
    "request_values",
    "response_values",
    "json_unary",
    "json_streaming",
    "changed_fields",
    "changed_enums",
];

const CASE_TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> Outcome {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["record", tree, release, file] => record_all(Program(tree), Program(release), file).await,
        ["replay", tree, ref files @ ..] if !files.is_empty() => replay_all(Program(tree), files).await,
        _ => Err(USAGE.into()),
    }
}

async fn record_all(tree: Program<'_>, release: Program<'_>, file: &str) -> Outcome {
    let mut text = String::new();
    for case in release.cases().await?.lines().filter(|case| CASES.contains(case)) {
        for (role, client, server) in [(Role::Client, release, tree), (Role::Server, tree, release)] {
            let events = within_time(case, record(case, client, server)).await?;
            text += &Recording { case: case.into(), release: role, events }.to_string();
        }
    }
    Ok(fs::write(file, text)?)
}

/// Passes the frames of a case on, and returns them if it has passed.
async fn record(case: &str, client: Program<'_>, server: Program<'_>) -> Outcome<Vec<(Role, Event)>> {
    let (_server, mut to_server) = server.serve().await?;
    let (mut client, mut to_client) = client.call(case).await?;
    let mut events = Vec::new();
    let mut answered = BTreeSet::new();
    loop {
        tokio::select! {
            Some(event) = to_client.next() => {
                // Requests that follow the response of their call may never be sent.
                if !answered.contains(&event.stream) {
                    to_server.send(&event).await?;
                    events.push((Role::Client, event));
                }
            }
            Some(event) = to_server.next() => {
                answered.extend(event.ends_requests().then_some(event.stream));
                to_client.send(&event).await?;
                events.push((Role::Server, event));
            }
            result = client.passed() => return result.map(|()| events),
        }
    }
}

async fn replay_all(tree: Program<'_>, files: &[&str]) -> Outcome {
    for file in files {
        for recording in Recording::parse_all(&fs::read_to_string(file)?).map_err(|error| format!("{file}: {error}"))? {
            let name = format!("{file}: {} with the release as {}", recording.case, recording.release);
            within_time(&name, replay(tree, &recording)).await?;
        }
    }
    Ok(())
}

async fn replay(tree: Program<'_>, recording: &Recording) -> Outcome {
    match recording.release {
        Role::Client => {
            let (_server, mut link) = tree.serve().await?;
            act_as_release(recording, &mut link).await
        }
        Role::Server => {
            let (mut client, mut link) = tree.call(&recording.case).await?;
            act_as_release(recording, &mut link).await?;
            client.passed().await
        }
    }
}

async fn act_as_release(recording: &Recording, link: &mut Link) -> Outcome {
    for (sender, event) in &recording.events {
        if *sender == recording.release {
            link.send(event).await?;
            continue;
        }
        let sent = link.next_on(event.stream).await.ok_or_else(|| format!("the connection ended before {event}"))?;
        if !sent.frame.can_replace(&event.frame) {
            return Err(format!("the tree sends {sent}, but the release has accepted {event}").into());
        }
    }
    Ok(())
}

async fn within_time<T>(name: &str, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let result = timeout(CASE_TIMEOUT, work).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    result.map_err(|error| format!("{name}: {error}").into())
}
