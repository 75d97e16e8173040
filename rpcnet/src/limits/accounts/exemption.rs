//! Leaves held bytes to another limit than the server's memory.

use std::sync::Arc;

use super::{Share, memory::Cover};

/// A guard that lets a connection hold further bytes.
#[derive(Debug)]
pub(crate) struct Exemption {
    share: Arc<Share>,
    cover: Cover,
    bytes: usize,
}

impl Exemption {
    pub(super) fn new(share: &Arc<Share>, cover: Cover, bytes: usize) -> Self {
        let mut exemption = Self { share: Arc::clone(share), cover, bytes: 0 };
        exemption.resize(bytes);
        exemption
    }

    pub(super) fn resize(&mut self, bytes: usize) {
        if bytes != self.bytes {
            let share = &self.share;
            share.accounts.memory.with(|ledger| ledger.cover(share.in_ledger, self.cover, self.bytes, bytes));
            self.bytes = bytes;
        }
    }
}

impl Drop for Exemption {
    fn drop(&mut self) {
        self.resize(0);
    }
}
