//! Tests on loopback, one module for each behaviour. Tests of timers run on either network: see [`common::network`].
//!
//! The tests that read the log of the whole process are programs of their own, beside this folder.

#[path = "../common/mod.rs"]
mod common;
#[path = "../../src/config/testing.rs"]
#[allow(dead_code, reason = "shared with unit tests")]
mod testing;

mod addresses;
mod any_channel;
#[cfg(feature = "websocket")]
mod balancers;
mod batcher;
mod black_hole;
mod blocked_thread;
mod blocking;
mod blocking_handlers;
mod both_directions;
mod budget;
mod bulk;
mod busy_runtime;
#[cfg(all(feature = "simulation", feature = "tcp"))]
mod byte_streams;
mod call_errors;
mod call_permits;
mod calls;
mod cancel;
#[cfg(all(feature = "websocket", unix))]
mod carriers;
mod certificates;
#[cfg(feature = "tcp")]
mod cipher_suites;
mod client_runtime_shutdown;
#[cfg(feature = "tcp")]
mod closed_clients;
#[cfg(feature = "compression")]
mod compression;
mod computed_items;
#[cfg(feature = "config")]
mod config;
#[cfg(all(feature = "tcp", unix))]
mod connection_data;
#[cfg(feature = "tcp")]
mod cut_responses;
#[cfg(feature = "tcp")]
mod daemons;
mod deadline;
mod decoded_size;
mod decoded_streams;
mod depth;
#[cfg(feature = "reflection")]
mod descriptions;
mod dial_attempts;
mod documented_calls;
mod existing_traits;
mod failures;
mod fair_shares;
#[cfg(feature = "json")]
mod forward;
#[cfg(feature = "json")]
mod forward_versions;
#[cfg(linux)]
mod handover;
mod handshakes;
mod hooks;
mod hostile;
mod hostile_shares;
mod hostile_streams;
mod interceptors;
#[cfg(feature = "json")]
mod json;
#[cfg(feature = "json")]
mod json_patterns;
mod late_refusals;
mod lazy_client;
mod limits;
mod live_view;
mod load;
#[cfg(feature = "tcp")]
mod lone_calls;
mod many_streams;
mod message_bytes;
mod metadata;
#[cfg(all(feature = "config", feature = "reflection", feature = "websocket"))]
mod mistyped_settings;
#[cfg(feature = "websocket")]
mod network_table;
#[cfg(all(feature = "websocket", linux))]
mod networks;
mod other_executor;
mod plain_returns;
#[cfg(feature = "websocket")]
mod platforms;
mod port_unreachable;
#[cfg(all(feature = "simulation", feature = "tcp"))]
mod quiet_streams;
mod raw;
mod raw_streams;
mod reconnect;
mod restart;
mod rotation;
mod rows;
#[cfg(feature = "reflection")]
mod schema_lock;
mod server_runtime_shutdown;
mod shared_runtime;
mod shutdown;
mod slot_errors;
mod slow_consumer;
mod sockets;
mod spare_threads;
mod start;
mod stop;
mod stream_gaps;
mod streams;
mod targets;
mod tensors;
#[cfg(feature = "reflection")]
mod usage;
#[cfg(feature = "websocket")]
mod users;
#[cfg(feature = "websocket")]
mod web;
