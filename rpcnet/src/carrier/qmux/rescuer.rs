//! Pings the peers of byte streams while their runtime is blocked, since any received byte is a sign of life.
//!
//! All connections of a runtime share one [watchdog](crate::carrier::watchdog), because checking each of their tasks
//! would keep an idle server busy.

use std::{
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll, ready},
};

use tokio::sync::mpsc;

use super::{Task, mux::Mux, shared::Shared};
use crate::carrier::watchdog::{Rescue, Watched};

/// The handle of a watchdog for connections of one runtime. The watchdog ends when the handle is dropped.
///
/// The limit of connections bounds the length of the queue.
pub(crate) struct Rescuer(mpsc::UnboundedSender<Weak<Shared>>);

impl Rescuer {
    /// Starts a watchdog for the current runtime.
    pub(crate) fn start() -> Self {
        let (sender, added) = mpsc::unbounded_channel();
        tokio::spawn(Watched::new(Connections { added, all: Vec::new() }));
        Self(sender)
    }
}

impl Task {
    /// Like [`Task::drive`], under the watch of a rescuer.
    pub(crate) async fn run(self, rescuer: Option<Arc<Rescuer>>) -> bool {
        if let Some(rescuer) = &rescuer {
            // This fails only if the runtime is ending.
            let _ = rescuer.0.send(Arc::downgrade(&self.0));
        }
        self.drive().await
    }
}

/// The task that the watchdog checks. It only collects the connections.
struct Connections {
    added: mpsc::UnboundedReceiver<Weak<Shared>>,
    all: Vec<Weak<Shared>>,
}

impl Future for Connections {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        while let Some(connection) = ready!(self.added.poll_recv(cx)) {
            if self.all.len() == self.all.capacity() {
                self.all.retain(|connection| connection.strong_count() > 0);
            }
            self.all.push(connection);
        }
        Poll::Ready(())
    }
}

impl Rescue for Connections {
    fn has_connections(&self) -> bool {
        self.all.iter().any(|connection| connection.strong_count() > 0)
    }

    fn drive(&mut self, _: &mut Context<'_>) {
        for connection in self.all.iter().filter_map(Weak::upgrade) {
            connection.write_here(|driver, now| driver.owes_sign_of_life(now) && connection.with(Mux::ping).is_ok());
        }
    }
}
