//! Commands of the application.

use std::sync::Arc;

use super::{Membership, NodeId, Record, TagError, Time};

impl Membership {
    /// Sets a tag of this node. Other nodes learn of it within one or two seconds.
    ///
    /// # Errors
    ///
    /// Fails if the tag is invalid or the tags would become too large. In that case, the tags stay unchanged.
    pub fn set_tag(&mut self, now: Time, name: &str, value: &str) -> Result<(), TagError> {
        if self.local.record.tags.get(name) == Some(value) {
            return Ok(());
        }
        let tags = self.local.record.tags.with(name, value)?;
        self.publish(now, |record| record.tags = tags);
        Ok(())
    }

    /// Removes a tag of this node. Does nothing if the tag does not exist.
    pub fn remove_tag(&mut self, now: Time, name: &str) {
        if self.local.record.tags.get(name).is_some() {
            let tags = self.local.record.tags.without(name);
            self.publish(now, |record| record.tags = tags);
        }
    }

    /// Sets whether this node is draining, which means that it wants no new work.
    pub fn set_draining(&mut self, now: Time, draining: bool) {
        if self.local.record.draining != draining {
            self.publish(now, |record| record.draining = draining);
        }
    }

    /// Sets whether this node is degraded, which means that it still works, but has problems.
    pub fn set_degraded(&mut self, now: Time, degraded: bool) {
        if self.local.record.degraded != degraded {
            self.publish(now, |record| record.degraded = degraded);
        }
    }

    /// Forgets a node that has failed or left. This releases its name, which may be reserved for its identity key.
    /// Returns false if the node is a member or unknown.
    pub fn forget_departed(&mut self, id: &NodeId) -> bool {
        let key = id.to_hash();
        let is_known = self.roster.get(key).is_some_and(|member| !member.state.is_member());
        if is_known {
            self.forget(key);
        }
        self.newcomers.release(key) || is_known
    }

    /// Changes this node's record, signs it and gossips it.
    pub(super) fn publish(&mut self, now: Time, change: impl FnOnce(&mut Record)) {
        self.observe(now);
        let mut record = Record::clone(&self.local.record);
        change(&mut record);
        record.version = record.version.saturating_add(1);
        record.sign(&self.local.signer);
        self.local.record = Arc::new(record);
        self.out.version += 1;
        self.spread(now, self.local.key, true);
    }
}
