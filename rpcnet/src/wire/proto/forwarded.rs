//! The facts that a director adds to the status of a failed call.

use super::Status;

/// A failure with the flags of field 0x0a. Peers that ignore the field see only its plain status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ForwardedFailure {
    pub(super) status: u8,
    late_refusal: Option<u8>,
    flags: u8,
}

impl Status {
    /// Marks a failure as that of a worker, so that it says nothing about the director.
    pub(crate) fn of_worker(self) -> Self {
        self.with_flags(OF_WORKER)
    }

    /// Marks a failure as one whose worker may or may not have run the call.
    pub(crate) fn uncertain(self) -> Self {
        self.with_flags(UNCERTAIN)
    }

    /// Returns the status of a call that keeps losing its worker. Clients that ignore the flag do not repeat it either.
    pub(crate) fn abandoned() -> Self {
        Self::Internal.with_flags(ABANDONED)
    }

    pub(crate) const fn is_abandoned(self) -> bool {
        self.flags() & ABANDONED != 0
    }

    /// Returns the status of a call for which a director has no worker. Clients that ignore the flag try another server.
    pub(crate) fn no_worker() -> Self {
        Self::Overloaded.with_flags(OF_WORKER | NO_WORKER)
    }

    pub(crate) fn is_no_worker(self) -> bool {
        self.flags() & NO_WORKER != 0 && self.plain() == Self::Overloaded
    }

    /// Returns the status of a director's call that no worker is known to have started.
    #[cold]
    pub(crate) fn unconfirmed(self) -> Self {
        match self {
            // These follow from a worker's response.
            Self::Forwarded(_) | Self::ResponseTooLarge => self,
            _ if self.has_run() == Some(true) => self.uncertain(),
            _ => self,
        }
    }

    pub(crate) const fn is_of_worker(self) -> bool {
        self.flags() & OF_WORKER != 0
    }

    pub(super) const fn is_uncertain(self) -> bool {
        self.flags() & UNCERTAIN != 0
    }

    /// Returns the status without a director's flags.
    #[inline]
    pub(crate) fn plain(self) -> Self {
        let Self::Forwarded(failure) = self else { return self };
        failure.late_refusal.map_or(Self::from_byte(failure.status), Self::RefusedLate)
    }

    pub(super) const fn flags(self) -> u8 {
        if let Self::Forwarded(failure) = self { failure.flags } else { 0 }
    }

    /// Adds flags, unless the status is the result of a handler.
    pub(super) fn with_flags(self, flags: u8) -> Self {
        let late_refusal = match self.plain() {
            Self::Ok | Self::Application(_) => return self,
            Self::RefusedLate(refusal) => Some(refusal),
            _ => None,
        };
        Self::Forwarded(ForwardedFailure { status: self.byte(), late_refusal, flags: self.flags() | flags })
    }
}

/// The description with which a director says that a named worker is not connected to it.
pub(crate) const MISDIRECTED: &str = "the worker is not connected to this director";

const OF_WORKER: u8 = 0x01;
const UNCERTAIN: u8 = 0x02;
const ABANDONED: u8 = 0x04;
const NO_WORKER: u8 = 0x08;
