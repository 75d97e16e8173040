//! The state of one request, which the layers above and below connectrpc share.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use connectrpc::dispatcher::RequestStream;
use hyper::HeaderMap;
use parking_lot::Mutex;
use rpcnet::__internal::gateway::InFlight;

use crate::{
    activity::{Active, Activity},
    budget::{Account, Charge, Exhausted},
    state::State,
};

/// A request, from its headers until its response is written.
pub(crate) struct Exchange {
    pub(crate) state: Arc<State>,
    pub(crate) memory: Arc<Account>,
    /// The time in which a single request has arrived. connectrpc starts its deadline afterwards.
    pub(crate) upload_time: OnceLock<Duration>,
    /// The messages of a stream of requests, until the call takes them.
    pub(crate) requests: Mutex<Option<RequestStream>>,
    /// The trailers of a stream that has ended without an error. connectrpc accepts them only before its start.
    pub(crate) trailers: OnceLock<HeaderMap>,
    _guards: (InFlight, Active, Charge),
}

impl Exchange {
    pub(crate) fn begin(
        state: &Arc<State>,
        memory: &Arc<Account>,
        activity: &Arc<Activity>,
    ) -> Result<Arc<Self>, Exhausted> {
        Ok(Arc::new(Self {
            _guards: (state.drain.begin(), activity.begin(), memory.charge(EXCHANGE_BYTES)?),
            state: Arc::clone(state),
            memory: Arc::clone(memory),
            upload_time: OnceLock::new(),
            requests: Mutex::default(),
            trailers: OnceLock::new(),
        }))
    }

    /// Returns a message whose memory counts until it is written.
    pub(crate) fn counted(&self, message: Vec<u8>) -> Result<Bytes, Exhausted> {
        if message.len() < EXCHANGE_BYTES {
            return Ok(message.into());
        }
        let _guard = self.memory.charge(message.len())?;
        Ok(Bytes::from_owner(Guarded { data: message, _guard }))
    }

    /// Returns data that keeps the request in flight until it is written. hyper drops a body as soon as its last frame
    /// is queued.
    pub(crate) fn until_written(self: &Arc<Self>, data: Bytes) -> Bytes {
        Bytes::from_owner(Guarded { data, _guard: Arc::clone(self) })
    }
}

struct Guarded<D, G> {
    data: D,
    _guard: G,
}

impl<D: AsRef<[u8]>, G> AsRef<[u8]> for Guarded<D, G> {
    fn as_ref(&self) -> &[u8] {
        self.data.as_ref()
    }
}

/// The memory that counts for each request: its state, its headers and a small response.
const EXCHANGE_BYTES: usize = 16 * 1024;
