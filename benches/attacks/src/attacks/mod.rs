//! The attacks, and the process that runs one of them.

mod calls;
mod connections;
mod credit;
mod frames;
mod memory;
mod streams;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use futures::future::{LocalBoxFuture, join_all};
use tokio::time::timeout;

use crate::{
    cli::Carrier,
    hostile::{Hostile, Log, Peer, Windows},
};

/// One attack.
pub(crate) struct Attack {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) answer: Answer,
    run: fn(Hostile) -> LocalBoxFuture<'static, ()>,
}

/// The server's expected reaction to the attacker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The attacker is slowed down, refused or disconnected.
    Stop,
    /// The attacker is slowed down to this many operations per second, for the rest of the attack.
    Throttle(u64),
    /// The attacker violates the protocol, and is disconnected.
    Reject,
    /// No reaction is needed as long as other clients are not affected.
    Endure,
    /// The attacker is served, because it does not violate the protocol.
    Serve,
}

macro_rules! attacks {
    ($($name:literal $answer:ident $(($rate:literal))? $run:path, $about:literal;)*) => {
        /// All attacks.
        pub(crate) const ATTACKS: &[Attack] = &[$(Attack {
            name: $name,
            about: $about,
            answer: Answer::$answer $(($rate))?,
            run: |hostile| Box::pin($run(hostile)),
        }),*];
    };
}

attacks! {
    "none" Endure none, "no attack, as a baseline";
    "unread-streams" Endure streams::unread, "1,000 streaming calls on a connection, responses never read";
    "unread-streams-4" Endure streams::unread_on_four, "1,000 unread streaming calls on each of four connections";
    "reset-streams" Throttle(1000) streams::reset_calls, "streaming calls opened and reset at full speed";
    "reset-empty-streams" Throttle(1000) streams::reset_empty, "streams opened and reset without a byte";
    "slow-readers" Endure memory::slow_readers, "nine connections with 15 responses of 4 MB, read at 16 KiB/s";
    "paused-readers" Endure memory::paused_readers, "nine connections with 15 responses of 4 MB, never read";
    "answers-at-once" Serve memory::answers_at_once, "a well-behaved client that reads 17 responses of 4 MB at once";
    "trickled-uploads" Endure memory::trickled_uploads, "nine connections with 16 uploads of 4 MB, then a byte every 5 s";
    "unread-lanes" Stop memory::unread_lanes, "32 connections with 16 streams for small calls, responses never read";
    "many-lanes" Endure memory::many_lanes, "600 connections with 16 streams, each with an unread response of 15 KB";
    "void-bursts" Endure memory::void_bursts, "230 connections with 16 streams, each with one ignored frame of 80 KB";
    "unread-uploads" Stop memory::unread_uploads, "9 or 12 connections with 32 uploads that the handler never reads";
    "unused-grants" Endure credit::unused_grants, "nine connections that announce 100 requests of 4 MB, and send none";
    "unused-small-grants" Endure credit::unused_small_grants, "30 connections that do so with requests of 120 KB";
    "withheld-credit" Endure credit::withheld_credit, "nine connections that await 100 items of 4 MB, without credit";
    "deep-calls" Endure credit::deep_calls, "70 connections with a pending request of 3 MB at each of eight depths";
    "ungranted-responses" Endure credit::ungranted_responses, "nine connections that make 15 responses of 4 MB wait for credit";
    "unused-frames" Endure credit::unused_frames, "frames that return credit, and ask for it, at full speed";
    "credit-frames" Endure credit::credit_frames, "credit frames at full speed";
    "pending-calls" Stop calls::pending_calls, "69,632 pending calls without a deadline";
    "pending-calls-4" Stop calls::pending_calls_of_four, "69,632 pending calls from each of four addresses";
    "pending-metadata" Stop calls::pending_metadata, "69,632 pending calls with 64 metadata entries each";
    "high-call-ids" Endure calls::high_ids, "300 connections with 16 streams, each with a call that has the highest id";
    "tiny-arrays" Stop calls::tiny_arrays, "requests with 4 MiB of empty arrays";
    "slow-requests" Endure calls::slow_requests, "requests with 60,000 empty arrays, each followed by 599 tiny ones";
    "metadata" Reject calls::metadata, "requests with 1,296 metadata entries";
    "panics" Stop calls::panics, "calls whose handler panics";
    "cancels" Endure calls::cancels, "calls that are cancelled immediately";
    "busy-lanes" Endure calls::busy_lanes, "50 connections with four streams full of calls that are cancelled";
    "separate-streams" Endure calls::separate_streams, "16 busy streams, and 3,600 calls on streams of their own";
    "stopped-answers" Endure calls::stopped_answers, "large responses, which the client cancels as soon as they begin";
    "many-connections" Stop connections::many, "12,000 connections from one address";
    "abandoned-handshakes" Endure connections::abandoned, "handshakes that are closed after the first packet";
    "pending-handshakes" Endure connections::pending_handshakes, "1,000 handshakes per second, server's packets ignored";
    "unknown-connections" Endure connections::unknown, "datagrams with unknown connection ids";
    "slow-hellos" Stop connections::slow_hellos, "1,000 connections that send one byte of their hello frame per second";
    "address-changes" Serve connections::address_changes, "a well-behaved client whose address changes every second";
    "address-flood" Endure connections::address_flood, "a client whose address changes every 5 ms";
    "pings" Stop frames::pings, "pings at full speed";
    "unread-pongs" Stop frames::unread_pongs, "pings at full speed, responses never read";
    "void-frames" Endure frames::void, "void frames, which the server ignores, sent at full speed";
    "tiny-fragments" Endure frames::tiny_fragments, "messages of 1 MB in fragments of one byte";
    "empty-fragments" Endure frames::empty_fragments, "an endless message of empty fragments";
    "tiny-packets" Endure frames::tiny_packets, "requests sent in packets of one byte";
    "tiny-windows" Endure frames::tiny_windows, "streams read through a window of 16 bytes";
    "silent-streams" Stop streams::silent, "70 connections, each with up to 250 empty streams and ten more per second";
    "idle-streams" Stop streams::idle, "64 connections with 1,000 streams that carry one byte each";
    "control-streams" Reject streams::control, "300 connections with 1,000 additional control streams without a hello frame";
    "reopened-streams" Endure streams::reopened, "300 connections that open all permitted streams, close and reconnect";
    "refused-streams" Endure streams::refused, "200 connections with 127 or more refused calls, refusals never read";
}

impl Attack {
    /// Finds an attack by name.
    pub(crate) fn find(name: &str) -> Result<&'static Self> {
        ATTACKS.iter().find(|attack| attack.name == name).with_context(|| format!("no attack `{name}`; see --list"))
    }

    /// Returns whether the attack is possible on a carrier.
    pub(crate) fn applies_to(&self, carrier: Carrier) -> bool {
        carrier == Carrier::Quic || !["unknown-connections", "address-changes", "address-flood"].contains(&self.name)
    }

    /// Returns how long the attack runs if the user has asked for `seconds`.
    pub(crate) fn length(&self, seconds: u64) -> Duration {
        // Handshakes are slow, so this attack needs more time to reach the server's limit for an address.
        Duration::from_secs(if self.name == "many-connections" { seconds * 3 / 2 } else { seconds })
    }
}

/// Runs an attack and prints the attacker's observations.
pub(crate) fn run(name: &str, server: SocketAddr, carrier: Carrier, seconds: u64) -> Result<()> {
    crate::exit_with_parent();
    let attack = Attack::find(name)?;
    // Uses a single thread, so that the attacker does not occupy all cores.
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let log = Arc::new(Log::new());
        let hostile = Hostile::new(server, carrier, Arc::clone(&log))?;
        let endpoint = hostile.endpoint.clone();
        // Attacks run until the timeout.
        let _ = timeout(Duration::from_secs(seconds), (attack.run)(hostile)).await;
        let observations = log.take();
        endpoint.close(0_u32.into(), b"");
        let _ = timeout(Duration::from_secs(1), endpoint.wait_idle()).await;
        crate::say(&observations)
    })
}

/// Does nothing, as a baseline for the attacks.
async fn none(_: Hostile) {
    std::future::pending().await
}

/// Runs an attack over several concurrent connections.
async fn swarm(
    hostile: Hostile,
    connections: usize,
    windows: Windows,
    attack: impl AsyncFn(Peer, Hostile) -> Result<()>,
) {
    join_all((0..connections).map(|_| hostile.clone().persist(windows, &attack))).await;
}
