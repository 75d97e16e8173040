//! The file to which all processes append the history.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Write},
    panic,
    sync::OnceLock,
    time::{Duration, UNIX_EPOCH},
};

use rpcnet_cluster::ClusterChannel;
use tokio::{runtime::Handle, time::sleep};

use super::{
    event::{Entry, Event, Sample},
    layout::Node,
};
use crate::Outcome;

const PATH: &str = "history.jsonl";
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

static JOURNAL: OnceLock<(File, Node)> = OnceLock::new();

/// Opens the history for this process, and records its panics from now on.
pub(super) fn open(node: Node) -> Outcome {
    let file = File::options().create(true).append(true).open(PATH)?;
    JOURNAL.set((file, node)).map_err(|_| "the history is already open")?;
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        print(panic);
        record(Event::Crashed(format!("{node} {panic}")));
    }));
    Ok(())
}

/// Appends an entry with a single write, so that it survives a kill, and never mixes with another.
pub(super) fn record(event: Event) {
    let (file, node) = JOURNAL.get().expect("the history is open");
    let at_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let line = serde_json::to_string(&Entry { at_ms, node: *node, event }).expect("entries are valid JSON") + "\n";
    (&*file).write_all(line.as_bytes()).expect("the disk has space for the history");
}

/// Records the state of this process regularly. The first sample says that it has started.
pub(super) fn start_sampling(callees: Option<ClusterChannel>) {
    tokio::spawn(async move {
        loop {
            record(Event::Sample(sample(callees.as_ref()).expect("/proc describes this process")));
            sleep(SAMPLE_INTERVAL).await;
        }
    });
}

fn sample(callees: Option<&ClusterChannel>) -> Outcome<Sample> {
    let status = fs::read_to_string("/proc/self/status")?;
    let memory = status.split_whitespace().skip_while(|word| *word != "RssAnon:").nth(1);
    Ok(Sample {
        peers: callees.map_or(0, ClusterChannel::connected_count),
        tasks: Handle::current().metrics().num_alive_tasks(),
        descriptors: fs::read_dir("/proc/self/fd")?.count(),
        memory_kib: memory.ok_or("the status lacks RssAnon")?.parse()?,
    })
}

/// Follows the history while it grows.
pub(super) struct Reader {
    file: BufReader<File>,
    line: Vec<u8>,
}

impl Reader {
    pub(super) fn from_start() -> Outcome<Self> {
        Ok(Self { file: BufReader::new(File::open(PATH)?), line: Vec::new() })
    }

    /// Returns the entries that were completed since the last call.
    pub(super) fn read(&mut self) -> Outcome<Vec<Entry>> {
        let mut entries = Vec::new();
        while self.file.read_until(b'\n', &mut self.line)? > 0 && self.line.ends_with(b"\n") {
            entries.push(serde_json::from_slice(&self.line)?);
            self.line.clear();
        }
        Ok(entries)
    }
}
