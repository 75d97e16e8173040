//! Keeps a server from having both the hook `on_upgrade` and an entrance that bypasses it.

#![cfg_attr(not(feature = "websocket"), allow(dead_code, reason = "only WebSocket has this hook"))]

use super::ServerShared;
use crate::{ErrorKind, Executed, RpcError, config::ListenAddr};

/// Whichever a server has got first. A hook can be mounted before or after any other entrance.
#[derive(Clone, Copy, Default)]
pub(super) enum OpenEntrances {
    #[default]
    Undecided,
    /// This entrance has no login, so the server accepts no hook.
    Present(&'static str),
    /// The server has a hook, so it accepts no entrance without a login.
    Forbidden,
}

impl ServerShared {
    /// Registers the server's own listeners and their hook.
    pub(super) fn add_listeners(&self, have_upgrade_hook: bool) -> Result<(), RpcError> {
        if have_upgrade_hook {
            self.add_upgrade_hook()?;
        }
        let listeners = &self.config.settings().listeners;
        if listeners.has_quic() {
            self.add_entrance("QUIC")?;
        }
        listeners.addrs().try_for_each(|addr| match addr {
            ListenAddr::Tls => self.add_entrance("tcp://"),
            #[cfg(feature = "websocket")]
            ListenAddr::WebSocket(_) if listeners.web.is_for_probes => Ok(()),
            ListenAddr::WebSocket(_) if have_upgrade_hook => Ok(()),
            ListenAddr::WebSocket(_) => self.add_entrance("the server's own ws://"),
            ListenAddr::Unix(_) => self.add_entrance("the Unix socket"),
        })
    }

    /// Registers an entrance without a hook, to which the server's rules for client certificates apply.
    pub(super) fn add_entrance(&self, name: &'static str) -> Result<(), RpcError> {
        if self.config.settings().requires_certificates() { Ok(()) } else { self.add_open_entrance(name) }
    }

    /// Registers an entrance that only `authenticate` can protect.
    pub(super) fn add_open_entrance(&self, name: &'static str) -> Result<(), RpcError> {
        if self.host.login_policy.is_some() {
            return Ok(());
        }
        let mut open = self.open_entrances.lock();
        match *open {
            OpenEntrances::Undecided => *open = OpenEntrances::Present(name),
            OpenEntrances::Present(_) => {}
            OpenEntrances::Forbidden => return Err(bypassed_by(name)),
        }
        Ok(())
    }

    pub(super) fn add_upgrade_hook(&self) -> Result<(), RpcError> {
        let mut open = self.open_entrances.lock();
        if let OpenEntrances::Present(name) = *open {
            return Err(bypassed_by(name));
        }
        *open = OpenEntrances::Forbidden;
        Ok(())
    }
}

fn bypassed_by(entrance: &str) -> RpcError {
    let message = format!(
        "calls over {entrance} would run without a login, because they do not pass `on_upgrade`: move the hook to \
         `ServerBuilder::authenticate`, return `User::named(id).with_value(value)`, and admit internal callers there \
         by `peer_identity()` (a certificate or a Unix user) or `bearer_token()`"
    );
    RpcError::new(ErrorKind::Configuration, Executed::No, message)
}
