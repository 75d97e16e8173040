//! The queue of calls for which no server has room.
//!
//! A call needs [`Room`] on a connection: a permit, and a [`borrowed`] slot if its method has a pool. Without room, it
//! takes a [`Place`] in its client's queue, and waits in the [`Line`] of the calls that can use the same connections.
//! A connection hands free room to the first call of its lines, so no call overtakes a waiting one.

mod borrowed;
mod line;
mod places;
mod pools;
mod room;

pub(crate) use borrowed::Lease;
pub use line::{Line, Supplier};
pub use places::{CallQueue, Place};
pub(super) use pools::Pools;
pub use room::{Need, Room};
