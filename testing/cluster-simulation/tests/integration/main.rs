//! Simulations of membership and of load balancing, with the limits that they must meet.

mod balance;
mod faults;
mod simulation;
