//! The serving half of a connection on which both ends make calls.
//!
//! Such a connection closes when both directions are done. A calling half that is done ends its control stream, which
//! ends the peer's serving half. That end then drains its own calling half, and closes the connection.

use std::{convert::Infallible, future::pending};

use tokio::sync::SetOnce;

use super::Session;
use crate::{
    ErrorKind, RpcError,
    call::{CallerHandle, Unfinished},
    limits::Resource,
    wire::CloseCode,
};

/// The steps of a session whose end may make calls, too.
pub(crate) struct Duplex {
    pub(super) caller: CallerHandle,
    /// Whether this end has opened the connection, and so has chosen its peer.
    pub(super) has_dialed: bool,
    /// Set when the peer's hello has arrived.
    pub(super) greeted: SetOnce<()>,
    /// Set when the peer has all its responses, and makes no more calls.
    pub(super) confirmed: SetOnce<()>,
    /// Set when this half is done.
    pub(super) served: SetOnce<()>,
    /// Set when this end's calling half is done.
    pub(super) released: SetOnce<()>,
}

impl Duplex {
    /// `caller` is the client with which handlers call the peer.
    pub(crate) fn new(caller: CallerHandle, has_dialed: bool) -> Box<Self> {
        let (greeted, confirmed, served, released) = Default::default();
        Box::new(Self { caller, has_dialed, greeted, confirmed, served, released })
    }
}

impl Session {
    /// Returns the steps if both ends have agreed on calls in both directions.
    pub(super) fn duplex(&self) -> Option<&Duplex> {
        self.duplex.as_deref().filter(|_| self.hello.get().is_some_and(|hello| hello.is_duplex()))
    }

    /// Waits for the peer's hello, and returns whether both ends make calls.
    pub(crate) async fn is_duplex(&self) -> bool {
        let Some(duplex) = &self.duplex else { return false };
        duplex.greeted.wait().await;
        self.duplex().is_some()
    }

    /// Tells the peer to make no more calls if this end has retired the connection. `drained` waits until the calling
    /// half accepts no more calls, and returns the reason.
    pub(crate) async fn go_away_after(&self, drained: impl Future<Output = RpcError>) -> Infallible {
        if drained.await.kind() != ErrorKind::Draining {
            self.send_go_away();
        }
        pending().await
    }

    /// Waits until both directions are done. `release` drains this end's calling half, and waits until it is done.
    pub(crate) async fn end_both(&self, release: impl Future<Output = ()>) -> CloseCode {
        let Some(duplex) = &self.duplex else { return pending().await };
        let serving = async {
            duplex.confirmed.wait().await;
            self.replace().await
        };
        let calling = async {
            duplex.served.wait().await;
            let accounts = &self.host.accounts;
            let life = &self.host.accounts.life;
            let _counted = life.begin(Unfinished::OutgoingOnly);
            if life.is_draining() {
                // The handlers of other connections may still have to call this peer.
                life.wait_for(|| !life.has_callers() && accounts.total(Resource::Calls) == 0).await;
            }
            release.await;
            let _ = duplex.released.set(());
            pending().await
        };
        tokio::select! {
            code = serving => code,
            never = calling => never,
        }
    }
}
