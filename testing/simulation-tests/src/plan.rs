//! Derives the network, faults and calls of a simulation from a seed.

use std::{ops::Range, time::Duration};

use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::service::End;

/// The plan of a simulation.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    pub network: Network,
    /// Network faults and pauses, which occur one after the other. Each one is preceded by a delay.
    pub network_faults: Vec<(Duration, Fault)>,
    /// Restarts of the server, which occur one after the other, and concurrently with the network faults.
    pub server_faults: Vec<(Duration, Fault)>,
    pub wait_for_ready: bool,
    /// The calls of each concurrent caller.
    pub callers: Vec<Vec<Call>>,
}

/// The properties of the network while there is no fault.
#[derive(Clone, Debug)]
pub struct Network {
    /// The range of latencies. Each packet has a different one, so packets are reordered.
    pub latency: Range<Duration>,
    /// The fraction of lost packets.
    pub loss: f64,
}

/// A fault of the network, of a process, or of the server.
#[derive(Clone, Debug)]
pub enum Fault {
    /// All packets are lost.
    Partition { lasts: Duration },
    /// All packets in one direction are lost.
    OneWay { to_server: bool, lasts: Duration },
    /// All packets are held back, and arrive together when the fault ends.
    Hold { lasts: Duration },
    /// A process is paused, as by SIGSTOP or when its machine is suspended. See the module `pause`.
    Pause { of_server: bool, lasts: Duration },
    /// The server's host crashes and restarts.
    Crash { down: Duration },
    /// The server shuts down gracefully and restarts.
    Shutdown { within: Duration, down: Duration },
    /// The server stops immediately and restarts.
    Stop { down: Duration },
}

/// A call, and how its caller and its handler behave.
#[derive(Clone, Debug)]
pub struct Call {
    pub number: u64,
    pub shape: Shape,
    /// The delay before the call.
    pub after: Duration,
    pub deadline: Option<Duration>,
    /// The time after which the caller drops the call.
    pub dropped_after: Option<Duration>,
    pub request_bytes: usize,
    pub response_bytes: usize,
    /// The handler's delay before its response, or before each item.
    pub handler_pause: Duration,
    /// The caller's delay before each request that it sends and after each item that it reads.
    pub caller_pause: Duration,
    pub items: u32,
    /// The maximum number of requests that the handler reads.
    pub reads: u32,
    /// The number of requests after which the caller's stream fails.
    pub fails_at: Option<u32>,
    pub(crate) end: End,
    /// Whether the call must succeed in spite of the plan's faults.
    pub must_succeed: bool,
}

/// The method of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Unary,
    Idempotent,
    NoCancel,
    Count,
    Upload,
    Echo,
}

impl Plan {
    /// Creates the plan for a seed.
    pub fn new(seed: u64) -> Self {
        let mut draw = PlanRng(StdRng::seed_from_u64(seed));
        let least = draw.millis(1..20);
        let network = Network { latency: least..least + draw.millis(1..40), loss: draw.0.random_range(0.0..0.1) };
        let network_faults = draw.faults(PlanRng::network_fault);
        let server_faults = draw.faults(PlanRng::server_fault);
        let callers = (0..CALLERS).map(|caller| (0..CALLS).map(|call| draw.call(caller * CALLS + call)).collect());
        let callers = callers.collect();
        Self { seed, network, network_faults, server_faults, wait_for_ready: draw.chance(0.5), callers }
    }

    /// Creates a plan without any faults, timeouts or errors.
    pub fn without_faults(seed: u64) -> Self {
        let mut plan = Self::new(seed);
        plan.network.loss = 0.0;
        // Congestion control treats reordered packets as lost, and would reduce the rate to almost nothing.
        plan.network.latency.end = plan.network.latency.start + Duration::from_millis(1);
        plan.network_faults.clear();
        plan.server_faults.clear();
        for call in plan.callers.iter_mut().flatten() {
            (call.deadline, call.dropped_after, call.fails_at, call.end) = (None, None, None, End::Value);
            call.must_succeed = true;
        }
        plan
    }

    /// Creates a plan whose only faults are graceful restarts of the server. All calls must succeed.
    pub fn with_graceful_restarts(seed: u64) -> Self {
        let mut draw = PlanRng(StdRng::seed_from_u64(seed));
        let restart = |draw: &mut PlanRng| {
            (draw.millis(200..2000), Fault::Shutdown { within: LONGEST_CALL, down: draw.millis(1..500) })
        };
        let mut plan = Self::without_faults(seed);
        plan.server_faults = (0..4).map(|_| restart(&mut draw)).collect();
        for call in plan.callers.iter_mut().flatten() {
            // During a restart, new calls wait until the calls in flight have ended. With longer pauses, the new calls
            // could exceed their timeout.
            let pause_max =
                if call.shape.has_streams() { Duration::from_millis(5) } else { Duration::from_millis(300) };
            call.handler_pause = call.handler_pause.min(pause_max);
            call.caller_pause = call.caller_pause.min(pause_max);
        }
        plan
    }

    /// Returns the calls of all callers.
    pub fn calls(&self) -> impl Iterator<Item = &Call> {
        self.callers.iter().flatten()
    }
}

impl Shape {
    /// Returns whether the method has a stream of requests or responses.
    pub(crate) fn has_streams(self) -> bool {
        matches!(self, Self::Count | Self::Upload | Self::Echo)
    }
}

struct PlanRng(StdRng);

impl PlanRng {
    fn millis(&mut self, range: Range<u64>) -> Duration {
        Duration::from_millis(self.0.random_range(range))
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.0.random_bool(probability)
    }

    fn of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.0.random_range(0..choices.len())]
    }

    fn faults(&mut self, one: fn(&mut Self) -> Fault) -> Vec<(Duration, Fault)> {
        (0..self.0.random_range(0..4)).map(|_| (self.millis(200..4000), one(self))).collect()
    }

    fn network_fault(&mut self) -> Fault {
        // Some faults end before the client gives up on the connection, and others do not.
        let lasts = if self.chance(0.5) { self.millis(20..1500) } else { self.millis(1500..6000) };
        match self.0.random_range(0..5) {
            0 => Fault::Partition { lasts },
            1 => Fault::OneWay { to_server: self.chance(0.5), lasts },
            2 => Fault::Hold { lasts },
            _ => Fault::Pause { of_server: self.chance(0.5), lasts },
        }
    }

    fn server_fault(&mut self) -> Fault {
        let down = if self.chance(0.5) { self.millis(1..100) } else { self.millis(100..5000) };
        match self.0.random_range(0..3) {
            0 => Fault::Crash { down },
            1 => Fault::Shutdown { within: self.millis(1..3000), down },
            _ => Fault::Stop { down },
        }
    }

    fn call(&mut self, number: u64) -> Call {
        let shape = self.of(&[
            Shape::Unary,
            Shape::Unary,
            Shape::Idempotent,
            Shape::NoCancel,
            Shape::Count,
            Shape::Upload,
            Shape::Echo,
        ]);
        let streams = shape.has_streams();
        let items = if streams { self.0.random_range(0..60) } else { 0 };
        let item_pause = [0..1, 0..1, 0..50];
        let pauses = if streams { &item_pause[..] } else { &[0..1, 0..1, 1..300, 1000..3000][..] };
        let [handler_pause, caller_pause] = [(); 2].map(|()| {
            let range = pauses[self.0.random_range(0..pauses.len())].clone();
            self.millis(range)
        });
        let response_bytes = if streams { self.of(&[0, 10, 500, 3000]) } else { self.of(&[0, 10, 1000, 100_000]) };
        Call {
            number,
            shape,
            after: self.millis(0..600),
            deadline: self.chance(0.7).then(|| self.millis(20..5000)),
            dropped_after: self.chance(0.15).then(|| self.millis(0..800)),
            request_bytes: self.of(&[0, 10, 10, 1000, 100_000]),
            response_bytes,
            handler_pause,
            caller_pause,
            items,
            reads: if self.chance(0.2) { self.0.random_range(0..60) } else { u32::MAX },
            fails_at: self.chance(0.1).then(|| self.0.random_range(0..60)),
            end: if self.chance(0.1) { self.of(&[End::Error, End::Panic]) } else { End::Value },
            must_succeed: false,
        }
    }
}

const CALLERS: u64 = 6;
const CALLS: u64 = 16;

/// An upper limit for the duration of a call in a plan with graceful restarts.
const LONGEST_CALL: Duration = Duration::from_secs(2);
