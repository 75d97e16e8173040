//! Targets without a network address.

use std::{
    fmt,
    hash::{Hash, Hasher},
    io,
    panic::AssertUnwindSafe,
    path::PathBuf,
    pin::Pin,
    sync::Arc,
};

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

use super::{Inner, Target, TargetRoute};

impl Target {
    /// Creates the target of a Unix socket, like the text `unix:PATH`. Requires the feature `tcp`.
    pub fn unix(path: impl Into<PathBuf>) -> Self {
        super::route::unix(path)
    }

    /// Creates a target whose connections are the byte streams that `open` returns, such as named pipes or the channels
    /// of a tunnel. Requires the feature `tcp`.
    ///
    /// The client calls `open` to connect, and to reconnect. rpcnet neither encrypts nor authenticates these streams.
    /// `name` appears in errors and logs. See [`Server::serve_stream`](crate::Server::serve_stream) for an example.
    pub fn from_streams<F, S>(name: impl Into<String>, open: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<S>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        Self::of_kind(StreamKind::Remote, name.into(), move |_| open())
    }

    /// Creates a target like [`Target::from_streams`], for streams that end when the other process does, such as pipes.
    ///
    /// Silence does not end such a connection, unless either end sets a [silence
    /// timeout](crate::ClientConfigBuilder::with_silence_timeout). The server must use
    /// [`serve_local_stream`](crate::Server::serve_local_stream).
    pub fn from_local_streams<F, S>(name: impl Into<String>, open: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<S>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        Self::of_kind(StreamKind::Local, name.into(), move |_| open())
    }

    pub(crate) fn of_kind<F, S>(
        kind: StreamKind,
        name: String,
        open: impl Fn(&ProcessSlot) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = io::Result<S>> + Send + 'static,
        S: AsyncRead + AsyncWrite + Send + 'static,
    {
        let open = move |process: &ProcessSlot| -> Opening {
            let opening = open(process);
            Box::pin(async { Ok(Box::pin(opening.await?) as _) })
        };
        let opener = Opener { open: Arc::new(AssertUnwindSafe(Box::new(open))), process: ProcessSlot::default() };
        Self { inner: Inner::Local(name), route: TargetRoute::Stream(opener, kind) }
    }

    /// Returns the place for the process that connecting starts, if the target has streams.
    #[cfg(plugin)]
    pub(crate) fn process_slot(&self) -> Option<ProcessSlot> {
        let TargetRoute::Stream(opener, _) = &self.route else { return None };
        Some(opener.process.clone())
    }
}

/// The other end of a custom stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum StreamKind {
    /// It may be on another machine, and can vanish without ending the stream.
    Remote,
    Local,
    /// A process that each connection starts anew.
    #[cfg_attr(not(plugin), allow(dead_code))]
    Plugin,
}

/// A function that opens byte streams. It equals only its clones.
#[derive(Clone)]
pub(crate) struct Opener {
    open: Arc<AssertUnwindSafe<Box<Open>>>,
    process: ProcessSlot,
}

/// The process that a client has started. It stays empty unless the target is a plugin.
#[derive(Clone)]
#[cfg_attr(not(plugin), derive(Default))]
pub(crate) struct ProcessSlot(#[cfg(plugin)] pub(crate) Arc<dyn super::process::ProcessCell>);

#[cfg(plugin)]
impl Default for ProcessSlot {
    fn default() -> Self {
        Self(Arc::new(AssertUnwindSafe(parking_lot::Mutex::new(None))))
    }
}

type Open = dyn Fn(&ProcessSlot) -> Opening + Send + Sync;
type Opening = BoxFuture<'static, io::Result<Pin<Box<dyn OpenedStream>>>>;

pub(crate) trait OpenedStream: AsyncRead + AsyncWrite + Send {}

impl<S: AsyncRead + AsyncWrite + Send> OpenedStream for S {}

impl Opener {
    pub(crate) fn call(&self) -> Opening {
        (self.open.0)(&self.process)
    }

    #[cfg(plugin)]
    pub(super) fn without_process(self) -> Self {
        Self { process: ProcessSlot::default(), ..self }
    }
}

impl PartialEq for Opener {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.open, &other.open)
    }
}

impl Eq for Opener {}

impl Hash for Opener {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Arc::as_ptr(&self.open).hash(state);
    }
}

impl fmt::Debug for Opener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}
