//! Divides a server's memory, calls and connections among its peers.
//!
//! Every byte, call and connection is counted three times: for the server ([`Accounts`]), for the peer that has caused
//! it (its account, found by a [`PeerKey`](crate::call::PeerKey)), and for the connection ([`Share`]). [`fair_share`]
//! decides whether the three numbers permit more. All bytes are in the ledger of [`memory`], and a
//! [`MemoryReservation`] holds some of them. The [`Scheduler`] divides the time of an endpoint.
//!
//! # Memory
//!
//! docs/FAILURES.md has the rules. One ledger without IO applies them for all entrances.
//!
//! | job | module |
//! |---|---|
//! | know who holds memory, who waits for it, and who has stalled | `limits/accounts/memory/ledger` |
//! | answer a claim: it is granted, waits or is refused | `limits/accounts/memory/rules`, `limits/accounts/memory/ledger/lines` |
//! | decide whether a client has stalled, and which holder must make room | `limits/accounts/progress`, `limits/accounts/victims` |
//! | hold memory, or a place in the line for it | `limits/accounts/reservation` |
//! | count the streams and requests that arrive | `limits/accounts/intake` |
//! | count decoded values, and let streams wait for their memory | `limits/accounts/decoding`, `call/decoded` |
//! | grant and obey credit | `carrier/credit`, `call/credit` |
//! | read a request only when there is memory for it | `session/serving/first_message`, `session/serving/requests` |
//! | hold a worker's response back for its director | `session/serving/pacing`, `call/announcement` |
//! | limit a client's encoded requests | `session/calling/unsent` |
//! | run a handler only when there is memory for its response | `dispatch/response_memory`, `limits/accounts/stream_budget` |

mod account;
mod activity;
mod call_charge;
mod client_memory;
mod decoding;
mod eviction;
mod exemption;
mod fair_share;
mod intake;
mod memory;
mod packet_budget;
mod progress;
mod rate_limit;
mod refusals;
mod reservation;
mod response_size;
mod scheduler;
mod settings;
mod share;
mod stream_budget;
#[cfg(feature = "tcp")]
mod turns;
mod unread;
mod victims;

pub(crate) use account::{Accounts, CountedConnection, Resource, UnacceptedStreams};
pub use activity::Wait;
pub(crate) use activity::{Activity, CHECK_INTERVAL, CallState, WatchedCall};
pub(crate) use call_charge::CallCharge;
use client_memory::ReservedWindow;
pub(crate) use decoding::DECODING_PAUSE;
pub(crate) use eviction::Client;
pub(crate) use exemption::Exemption;
pub(crate) use intake::ArrivingMessage;
pub(crate) use memory::{Claimant, Precedence, TransferredBytes, Until, Use};
pub(crate) use packet_budget::{PacketBudget, PacketMemory};
pub(crate) use progress::{PROGRESS_BYTES_MIN, STALL_TIMEOUT};
pub use rate_limit::RateLimiter;
pub(crate) use refusals::Refusal;
pub(crate) use reservation::{MemoryReservation, SMALL_MESSAGE_BYTES, STREAM_BYTES, out_of_memory};
pub(crate) use response_size::{ResponseSize, likely_bytes, memory_for_at_most, memory_on_lane};
pub(crate) use scheduler::{BURST_TIME_MAX, Scheduler};
pub(crate) use settings::ServerLimits;
pub(crate) use share::{Charge, Share};
pub(crate) use stream_budget::StreamBudget;
