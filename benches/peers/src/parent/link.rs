//! Emulates a link with delay, a rate and loss between two network namespaces. Not every kernel has netem.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use anyhow::{Context, Result, anyhow};
use nix::sched::{CloneFlags, setns};
use tun_rs::{DeviceBuilder, SyncDevice};

use super::network::{DEVICE, MTU};

/// The properties of a link, which apply to each direction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) round_trip_ms: f64,
    pub(super) mbit_per_second: f64,
    /// A packet that would wait longer for the link is dropped.
    pub(super) queue_ms: f64,
    pub(super) lost_percent: f64,
    /// The packets that arrive [`LATENESS`] late, behind others.
    pub(super) late_percent: f64,
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms, {} Mbit/s", self.round_trip_ms, self.mbit_per_second)?;
        for (percent, fate) in [(self.lost_percent, "lost"), (self.late_percent, "late")] {
            if percent > 0.0 {
                write!(f, ", {percent}% {fate}")?;
            }
        }
        Ok(())
    }
}

/// A thread that passes packets between two namespaces, until this handle is dropped.
pub(super) struct Emulator {
    _stop: Sender<()>,
}

impl Emulator {
    /// Creates a device in each namespace, and joins the two.
    pub(super) fn start(link: Link, seed: u64, namespaces: [String; 2]) -> Result<Self> {
        // Entering a namespace affects only the calling thread.
        let opening = thread::spawn(move || anyhow::Ok([device(&namespaces[0])?, device(&namespaces[1])?]));
        let devices = opening.join().map_err(|_| anyhow!("opening the devices has panicked"))??;
        let (stop, stopped) = mpsc::channel();
        thread::spawn(move || {
            relay(&devices, [2 * seed, 2 * seed + 1].map(|seed| Direction::new(link, seed)), &stopped)
        });
        Ok(Self { _stop: stop })
    }
}

fn device(namespace: &str) -> Result<SyncDevice> {
    setns(File::open(format!("/run/netns/{namespace}"))?, CloneFlags::CLONE_NEWNET).context("entering a namespace")?;
    let device = DeviceBuilder::new().name(DEVICE).build_sync().context("creating a TUN device")?;
    device.set_nonblocking(true)?;
    Ok(device)
}

fn relay(devices: &[SyncDevice; 2], mut directions: [Direction; 2], stopped: &Receiver<()>) {
    let started = Instant::now();
    let mut buffer = [0; MTU];
    while stopped.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
        for (from, direction) in directions.iter_mut().enumerate() {
            let now = started.elapsed();
            while let Ok(size) = devices[from].recv(&mut buffer) {
                direction.send(buffer[..size].to_vec(), now);
            }
            while let Some(packet) = direction.arrival(now) {
                // A device that is not up yet loses the packet.
                let _ = devices[1 - from].send(&packet);
            }
        }
    }
}

/// The packets on their way in one direction.
struct Direction {
    link: Link,
    random: fastrand::Rng,
    /// When the link has sent its queue.
    free_at: Duration,
    by_arrival: BinaryHeap<Reverse<(Duration, Vec<u8>)>>,
}

impl Direction {
    fn new(link: Link, seed: u64) -> Self {
        Self { link, random: fastrand::Rng::with_seed(seed), free_at: Duration::ZERO, by_arrival: BinaryHeap::new() }
    }

    fn send(&mut self, packet: Vec<u8>, now: Duration) {
        let milliseconds = |count: f64| Duration::from_secs_f64(count / 1e3);
        if self.free_at > now + milliseconds(self.link.queue_ms) || self.happens(self.link.lost_percent) {
            return;
        }
        let kilobits = 8.0 * packet.len() as f64 / 1e3;
        self.free_at = self.free_at.max(now) + milliseconds(kilobits / self.link.mbit_per_second);
        let lateness = if self.happens(self.link.late_percent) { LATENESS } else { Duration::ZERO };
        self.by_arrival.push(Reverse((self.free_at + milliseconds(self.link.round_trip_ms / 2.0) + lateness, packet)));
    }

    fn arrival(&mut self, now: Duration) -> Option<Vec<u8>> {
        self.by_arrival.peek().filter(|Reverse((due, _))| *due <= now)?;
        self.by_arrival.pop().map(|Reverse((_, packet))| packet)
    }

    fn happens(&mut self, percent: f64) -> bool {
        100.0 * self.random.f64() < percent
    }
}

const LATENESS: Duration = Duration::from_millis(2);
/// Waking for each packet of a fast link would take a whole core.
const TICK: Duration = Duration::from_micros(100);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_arrives_after_the_delay_at_the_links_rate_until_the_queue_is_full() {
        let link =
            Link { round_trip_ms: 20.0, mbit_per_second: 8.0, queue_ms: 2.5, lost_percent: 0.0, late_percent: 0.0 };
        let mut direction = Direction::new(link, 0);
        for _ in 0..10 {
            direction.send(vec![0; 1_000], Duration::ZERO);
        }
        let arrivals = (0..100).filter(|&ms| direction.arrival(Duration::from_millis(ms)).is_some());
        assert_eq!(Vec::from_iter(arrivals), [11, 12, 13]);
    }
}
