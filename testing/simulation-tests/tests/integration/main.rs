//! Tests of client and server on a simulated network.

mod black_hole;
mod restarts;
mod seeds;
mod shutdown;
