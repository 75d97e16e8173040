//! Warns of the entrances that the hook `on_upgrade` does not protect.

#![cfg_attr(not(feature = "websocket"), allow(dead_code, reason = "only WebSocket has this hook"))]

use std::{collections::BTreeSet, mem};

use super::ServerShared;
use crate::config::ListenAddr;

/// The entrances without a hook. A hook can be mounted before or after any of them.
#[derive(Default)]
pub(super) struct OpenEntrances {
    names: BTreeSet<&'static str>,
    has_upgrade_hook: bool,
}

impl ServerShared {
    pub(super) fn add_open_listeners(&self, have_upgrade_hook: bool) {
        let listeners = &self.config.settings().listeners;
        if listeners.has_quic() {
            self.add_open_entrance("QUIC");
        }
        for addr in listeners.addrs() {
            match addr {
                ListenAddr::Tls => {
                    self.add_open_entrance("tcp://");
                    if !have_upgrade_hook {
                        self.add_open_entrance("the server's own wss://");
                    }
                }
                #[cfg(feature = "websocket")]
                ListenAddr::WebSocket(_) if listeners.web.is_for_probes => {}
                ListenAddr::WebSocket(_) if have_upgrade_hook => {}
                ListenAddr::WebSocket(_) => self.add_open_entrance("the server's own ws://"),
                ListenAddr::Unix(_) => self.add_open_entrance("the Unix socket"),
            }
        }
        if have_upgrade_hook {
            self.add_upgrade_hook();
        }
    }

    pub(crate) fn add_open_entrance(&self, name: &'static str) {
        if self.host.login_policy.is_some() {
            return;
        }
        let mut open = self.open_entrances.lock();
        let is_new = open.names.insert(name);
        if is_new && open.has_upgrade_hook {
            warn(name);
        }
    }

    pub(super) fn add_upgrade_hook(&self) {
        let mut open = self.open_entrances.lock();
        if !mem::replace(&mut open.has_upgrade_hook, true) {
            open.names.iter().copied().for_each(warn);
        }
    }
}

fn warn(entrance: &str) {
    tracing::warn!(
        "calls over {entrance} run without a login, because they do not pass `on_upgrade`: use \
         `ServerBuilder::authenticate` instead"
    );
}
