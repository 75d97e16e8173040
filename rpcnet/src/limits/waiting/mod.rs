//! The order of waiting calls, for all queues of clients and servers. This module does no IO.
//!
//! Under lasting overload, a first-in queue starts each call just before its deadline, and all work is wasted. Once
//! it has lost calls, an [`Order`] therefore starts the oldest call that can still finish. It knows from an [`Estimate`]
//! how long calls take, and from its [`pressure`] when their callers give up. It never refuses a call, and never leaves
//! capacity idle.
//!
//! [`Lines`] let the orders of several methods or peers take turns, and a [`Semaphore`] gives them permits.
//!
//! # Overload
//!
//! docs/FAILURES.md has the rules, and the simulation `overload` checks them on all routes.
//!
//! | module | responsibility |
//! |---|---|
//! | `limits/waiting/order`, `limits/waiting/pressure`, `limits/waiting/estimate` | choose the next call; learn when callers give up, and how long calls take |
//! | `limits/waiting/lines`, `limits/waiting/semaphore` | let methods or peers take turns, for slots, cores, starts and a client's permits |
//! | `dispatch/waste` | finds the handlers that wait until it is too late, and advises slots |
//! | `dispatch/learned_limit` | limits such handlers: blocked threads always, and others on request |

mod estimate;
mod lines;
mod order;
mod pressure;
mod semaphore;

pub(crate) use estimate::{Estimate, Stopwatch};
pub(crate) use lines::{Applicant, BATCH_TIME, Lines, Place};
pub(crate) use order::{Order, Position, Rank};
pub(crate) use pressure::Feedback;
pub(crate) use semaphore::{Semaphore, Ticket};
