//! The limits of calls, connections and memory, their fair division among peers, and the order in which calls wait.
//!
//! Uses `sys`, `wire` and `call`.
//!
//! Offers decisions, and guards that hold what was granted. It does no IO.
//!
//! | part | decides |
//! |---|---|
//! | `waiting` | which call of any queue is next |
//! | `accounts` | how much of a server's memory, calls and connections each peer gets |
//! | `slots` | how many calls a server runs at once, and which caller may send the next one |

#[cfg(not(browser))]
mod accounts;
mod slots;
mod waiting;

#[cfg(not(browser))]
pub use accounts::{RateLimiter, Wait};
pub use slots::Slot;

#[cfg(not(browser))]
pub(crate) use accounts::{
    Accounts, Activity, ArrivingMessage, BURST_TIME_MAX, CHECK_INTERVAL, CallCharge, CallState, Charge, Claimant,
    Client, CountedConnection, DECODING_PAUSE, Exemption, MemoryReservation, PROGRESS_BYTES_MIN, PacketBudget,
    PacketMemory, Precedence, Refusal, Resource, ResponseSize, SMALL_MESSAGE_BYTES, STALL_TIMEOUT, STREAM_BYTES,
    Scheduler, ServerLimits, Share, StreamBudget, TransferredBytes, UnacceptedStreams, Until, Use, WatchedCall,
    likely_bytes, memory_for_at_most, memory_on_lane, out_of_memory,
};
pub(crate) use slots::{
    Borrower, CHECK_INTERVAL as SLOT_CHECK_INTERVAL, Claim, Holder, Occupants, Pool, SlotUse, StreamCall,
    current_ticket, priority_of, priority_of_stream,
};
pub(crate) use waiting::{
    Applicant, BATCH_TIME, Estimate, Feedback, Lines, Order, Place, Position, Rank, Semaphore, Stopwatch, Ticket,
};
