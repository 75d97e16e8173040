//! Lets the response of a director's worker wait until the director has memory for it.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use tokio::sync::SetOnce;

use crate::{Metadata, wire::Pacing};

/// The part of a call in a chain of directors.
#[derive(Debug)]
pub(crate) struct Forwarding {
    pub(crate) caller: Pacing,
    /// Whether this server knows that it forwards the call. Only then does it accept an [`Announcement`].
    pub(crate) has_workers: bool,
    pub(crate) named_worker: Option<Box<NamedWorker>>,
}

/// The worker that another director has chosen for a call, and the caller for which that director acts.
#[derive(Debug)]
pub(crate) struct NamedWorker {
    pub(crate) name: Arc<str>,
    pub(crate) user: Option<Arc<str>>,
    pub(crate) is_own_call: bool,
    /// The entries that the other director has chosen for the worker, before any interceptor of this server has run.
    pub(crate) metadata: Metadata,
}

/// A large response that a worker holds back.
#[derive(Debug, Default)]
pub(crate) struct Announcement {
    /// The size of the largest response, if the call has several attempts.
    bytes: AtomicUsize,
    /// Set when the memory is reserved.
    pub(crate) accepted: SetOnce<()>,
}

impl Announcement {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Acquire)
    }

    pub(super) fn add(&self, bytes: usize) {
        self.bytes.fetch_max(bytes, Ordering::AcqRel);
    }
}
