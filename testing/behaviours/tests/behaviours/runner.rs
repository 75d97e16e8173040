//! Runs the cells, and compares their results with the table.

use std::{any::Any, mem, panic::AssertUnwindSafe, thread};

use futures::FutureExt;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use parking_lot::Mutex;
use tokio::{runtime::Builder, time::timeout};

use crate::{
    columns::Column,
    rig::Rig,
    rows::{self, Exception, Row},
    settings::{PATIENCE, WORKER_THREADS},
};

/// Keeps the sockets of all bursts below the usual limit of 1,024 files.
const CONCURRENT_COLUMNS: usize = 4;

pub(crate) enum Verdict {
    Passed,
    NotApplicable(&'static str),
    ExpectedFailure(&'static str),
    Failed(String),
}

impl Verdict {
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::NotApplicable(_) => "not applicable",
            Self::ExpectedFailure(_) => "expected to fail",
            Self::Failed(_) => "failed",
        }
    }
}

/// Returns the name and the verdict of each cell whose name contains `filter`.
pub(crate) fn run_table(filter: &str) -> Vec<(String, Verdict)> {
    let columns = Mutex::new(Column::all());
    let next_column = || columns.lock().pop();
    let cells = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..CONCURRENT_COLUMNS {
            scope.spawn(|| {
                while let Some(column) = next_column() {
                    let verdicts = run_column(column, filter);
                    cells.lock().extend(verdicts);
                }
            });
        }
    });
    cells.into_inner()
}

/// Runs a column with a runtime and a recorder of metrics of its own.
fn run_column(column: Column, filter: &str) -> Vec<(String, Verdict)> {
    // Without buckets, each reading would compute quantiles.
    let recorder = PrometheusBuilder::new().set_buckets(&[1.0]).expect("a bucket").build_recorder();
    let recorder = &*Box::leak(Box::new(recorder));
    let _recording = metrics::set_default_local_recorder(recorder);
    let runtime = Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .on_thread_start(move || mem::forget(metrics::set_default_local_recorder(recorder)))
        .enable_all()
        .build()
        .expect("a runtime");
    let cells = runtime.block_on(async {
        let mut runner = ColumnRunner { column, metrics: recorder.handle(), rig: None };
        let mut cells = Vec::new();
        for row in rows::table() {
            let name = format!("{} / {column}", row.name);
            if name.contains(filter) {
                cells.push((name, runner.judge(&row).await));
            }
        }
        cells
    });
    // A failed cell may have left a thread blocked.
    runtime.shutdown_background();
    cells
}

struct ColumnRunner {
    column: Column,
    metrics: PrometheusHandle,
    /// The rig of the last cell, if it can be used again. Its handshakes take longer than most cells.
    rig: Option<Rig>,
}

impl ColumnRunner {
    async fn judge(&mut self, row: &Row) -> Verdict {
        let known_fault = match row.exception(self.column) {
            Some(Exception::NotApplicable(reason)) => return Verdict::NotApplicable(reason),
            Some(Exception::KnownFault(fault)) => Some(fault),
            None => None,
        };
        let Ok(result) = timeout(PATIENCE, AssertUnwindSafe(self.run(row)).catch_unwind()).await else {
            return Verdict::Failed(format!("no result after {PATIENCE:?}"));
        };
        match (result, known_fault) {
            (Ok(()), None) => Verdict::Passed,
            (Ok(()), Some(fault)) => Verdict::Failed(format!("it passes: remove the known fault \"{fault}\"")),
            (Err(panic), None) => Verdict::Failed(message_of(&*panic)),
            (Err(_), Some(fault)) => Verdict::ExpectedFailure(fault),
        }
    }

    async fn run(&mut self, row: &Row) {
        let rig = match self.rig.take().filter(|rig| rig.servers.sessions.login == row.login) {
            Some(rig) => rig,
            None => Rig::start(self.column, row.login, self.metrics.clone()).await,
        };
        (row.check)(&rig).await;
        rig.until_calls_are_released().await;
        if !row.spoils_rig {
            rig.handler.reset();
            self.rig = Some(rig);
        }
    }
}

fn message_of(panic: &(dyn Any + Send)) -> String {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("a panic");
    message.replace('\n', " ")
}
