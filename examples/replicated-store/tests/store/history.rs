//! Records the reads and writes of clients, and lets porcupine check that they are linearizable.

use std::{
    cell::{Cell, RefCell},
    collections::HashSet,
    fmt,
};

use bytes::Bytes;
use porcupine_rs::{Model, Operation};
use replicated_store::{
    api::Version,
    client::{Session, had_no_effect},
};

pub(crate) const KEYS: [&str; 2] = ["a", "b"];

/// The time at which a write with an unknown outcome returns.
const NEVER: i64 = i64::MAX;

#[derive(Clone, Debug)]
enum Access {
    Write(Bytes),
    Read(Option<Bytes>),
}

/// A register for each key.
#[derive(Clone, Debug)]
struct Registers;

impl Model for Registers {
    type State = Option<Bytes>;
    type Op = (&'static str, Access);
    type Metadata = ();

    fn partition_operations(history: &[Operation<Self>]) -> Vec<Vec<Operation<Self>>> {
        let of_key = |key| history.iter().filter(|operation| operation.op.0 == key).cloned().collect();
        KEYS.map(of_key).into()
    }

    fn init() -> Self::State {
        None
    }

    fn step(state: &Self::State, (_, access): &Self::Op) -> (bool, Self::State) {
        match access {
            Access::Write(value) => (true, Some(value.clone())),
            Access::Read(value) => (value == state, state.clone()),
        }
    }
}

#[derive(Default)]
pub(crate) struct History {
    operations: RefCell<Vec<Operation<Registers>>>,
    /// Orders the events. All clients of a simulation run on one thread.
    clock: Cell<i64>,
}

impl History {
    fn tick(&self) -> i64 {
        self.clock.replace(self.clock.get() + 1)
    }

    fn record(&self, key: &'static str, access: Access, call_time: i64, return_time: i64) {
        let operation = Operation { client_id: None, call_time, return_time, op: (key, access), metadata: None };
        self.operations.borrow_mut().push(operation);
    }

    /// Writes a value that no other write has.
    pub(crate) async fn write(&self, session: &mut Session, key: &'static str) {
        let start = self.tick();
        let value = Bytes::from(start.to_string());
        match session.put(key, value.clone()).await {
            Ok(_) => self.record(key, Access::Write(value), start, self.tick()),
            Err(error) if had_no_effect(&error) => {}
            Err(_) => self.record(key, Access::Write(value), start, NEVER),
        }
    }

    pub(crate) async fn read<E>(&self, key: &'static str, read: impl Future<Output = Result<Option<Version>, E>>) {
        let start = self.tick();
        if let Ok(version) = read.await {
            self.record(key, Access::Read(version.map(|version| version.value)), start, self.tick());
        }
    }

    /// Returns the number of operations with a known result, and of the others.
    pub(crate) fn counts(&self) -> (usize, usize) {
        let operations = self.operations.borrow();
        let unknown = operations.iter().filter(|operation| operation.return_time == NEVER).count();
        (operations.len() - unknown, unknown)
    }

    pub(crate) fn is_linearizable(&self) -> bool {
        let mut operations = self.operations.borrow().clone();
        let read_value = |operation: &Operation<Registers>| match &operation.op.1 {
            Access::Read(value) => value.clone(),
            Access::Write(_) => None,
        };
        let seen: HashSet<_> = operations.iter().filter_map(read_value).collect();
        // An unanswered write that no read has seen can take effect after all others. Each would double the search.
        operations.retain(|operation| match &operation.op.1 {
            Access::Write(value) => operation.return_time != NEVER || seen.contains(value),
            Access::Read(_) => true,
        });
        porcupine_rs::check_operations(&operations)
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Operation { call_time, return_time, op, .. } in self.operations.borrow().iter() {
            writeln!(f, "{call_time}..{return_time}: {op:?}")?;
        }
        Ok(())
    }
}
