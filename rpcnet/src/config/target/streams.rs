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
use crate::PeerIdentity;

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
    ///
    /// The connection ends after the silence timeout. For a stream that ends when the other process does, use
    /// [`Target::from_local_streams`].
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

    /// Sets the names of the server at the other end of [custom streams](Target::from_streams) (default: none).
    /// Requires the feature `tcp`.
    ///
    /// If the client [serves](crate::Server::connect), its `allow` options and handlers see these names for the
    /// server's calls. rpcnet does not verify them, so pass only names that your program has verified, or those of a
    /// test. On any other target, connecting then fails with
    /// [`ErrorKind::Configuration`](crate::ErrorKind::Configuration).
    ///
    /// ```
    /// use std::{io, sync::Arc};
    /// use rpcnet::{PeerIdentity, Server, Target};
    ///
    /// /// Lets the agent `name` connect to `control` in memory, as if both had certificates.
    /// fn in_memory(control: Arc<Server>, name: &str) -> Target {
    ///     let agent = PeerIdentity::new([name]);
    ///     let target = Target::from_streams("control", move || {
    ///         let (near, far) = tokio::io::duplex(64 * 1024);
    ///         let served = control.serve_stream(far, None, Some(agent.clone()));
    ///         std::future::ready(served.map(|()| near).map_err(io::Error::other))
    ///     });
    ///     target.with_server_identity(PeerIdentity::new(["control"]))
    /// }
    /// ```
    ///
    /// With a paused clock, all configurations also need `with_simulated_network`, of the feature `simulation`.
    #[must_use]
    pub fn with_server_identity(mut self, identity: PeerIdentity) -> Self {
        let TargetRoute::Stream(opener, _) = &mut self.route else {
            let reason = "needs to come from `Target::from_streams` for `with_server_identity`";
            return Self::invalid(&self.to_string(), reason);
        };
        opener.server_identity = Some(identity);
        self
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
        let opener = Opener {
            open: Arc::new(AssertUnwindSafe(Box::new(open))),
            process: ProcessSlot::default(),
            server_identity: None,
        };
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
    pub(super) server_identity: Option<PeerIdentity>,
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
        Arc::ptr_eq(&self.open, &other.open) && self.server_identity == other.server_identity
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
