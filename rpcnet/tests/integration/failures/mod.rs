//! Tests every way in which a call can end, for every kind of call, as seen by the caller and by the handler. Each test
//! runs on every carrier: from a client to its server, and from a server to its client.
//!
//! Each module covers one way. Callers learn what happened and whether the handler ran. They get all items that the
//! handler sent before the end, and no others. Handlers read `None` only if the caller has sent all of its requests.
//!
//! | end of the call | the caller sees | the handler sees | also in process |
//! |---|---|---|---|
//! | [`value`] | the value, or all items and then `None` | all requests and then `None` | yes |
//! | [`handler_error`] | the handler's error, after all earlier items | nothing; the caller's requests are dropped | yes |
//! | [`panic`] | `Internal`, executed | it is dropped, and so are the caller's requests | yes |
//! | [`handler_drop`] | `Internal`, executed | it is dropped | no: the handler runs on the caller's runtime |
//! | [`deadline`] | `DeadlineExceeded` | it is dropped, or reads `Cancelled` if it is `no_cancel` | yes |
//! | [`client_drop`] | nothing; it has dropped the call | it is dropped, or reads `Cancelled` if it is `no_cancel` | yes |
//! | [`client_reset`] | a reset, never a regular end | it is dropped, or reads an error if it is `no_cancel` | no: there is no stream |
//! | [`connection_loss`] | `Connection` | it is dropped, or reads `Connection` if it is `no_cancel` | no: there is no connection |
//! | [`server_stop`] | `Connection` | it is dropped, or reads `Connection` if it is `no_cancel` | no: there is no server |
//! | [`refusal`] | the reason, not executed | it never runs | yes |
//! | [`oversize`] | `MessageTooLarge` | it never runs, is dropped, or reads the error | no: there are no limits |
//! | [`decode_error`] | `Serialization` | it never runs, is dropped, or reads the error | yes |
//!
//! Only handlers with a stream of requests can read an error. Without `no_cancel`, they are usually dropped before they
//! read it.
#![allow(unreachable_pub, reason = "the modules of one test")]

mod raw;
mod service;
mod table;

/// Generates two tests for each function: one with calls over each carrier, and one with in-process calls.
macro_rules! everywhere {
    ($($cell:ident),+ $(,)?) => {
        mod over_carriers {
            $(#[test]
            fn $cell() {
                let cell = async || super::$cell(crate::failures::table::connected().await).await;
                crate::common::carriers::in_both_directions(cell);
            })+
        }

        mod in_process {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $cell() {
                super::$cell(crate::failures::table::in_process().await).await;
            })+
        }
    };
}

/// Generates a test for each kind of call. The tests call the function with the given name.
macro_rules! for_each_shape {
    ($($check:ident),+ $(,)?) => {
        $(mod $check {
            use crate::failures::table::Shape;

            #[test]
            fn unary() {
                crate::common::carriers::in_both_directions(|| super::$check(Shape::Unary));
            }

            #[test]
            fn server_streaming() {
                crate::common::carriers::in_both_directions(|| super::$check(Shape::ServerStreaming));
            }

            #[test]
            fn client_streaming() {
                crate::common::carriers::in_both_directions(|| super::$check(Shape::ClientStreaming));
            }

            #[test]
            fn bidirectional() {
                crate::common::carriers::in_both_directions(|| super::$check(Shape::Bidirectional));
            }
        })+
    };
}

/// Generates two tests for each kind of call: one with calls over each carrier, and one with in-process calls.
/// The tests call the function with the given name.
macro_rules! everywhere_for_each_shape {
    ($($check:ident),+ $(,)?) => {
        $(mod $check {
            use rpcnet::Channel;

            use crate::failures::table::{Shape, Table};

            everywhere! { unary, server_streaming, client_streaming, bidirectional }

            async fn unary<C: Channel>(table: Table<C>) {
                super::$check(table, Shape::Unary).await;
            }

            async fn server_streaming<C: Channel>(table: Table<C>) {
                super::$check(table, Shape::ServerStreaming).await;
            }

            async fn client_streaming<C: Channel>(table: Table<C>) {
                super::$check(table, Shape::ClientStreaming).await;
            }

            async fn bidirectional<C: Channel>(table: Table<C>) {
                super::$check(table, Shape::Bidirectional).await;
            }
        })+
    };
}

mod client_drop;
mod client_reset;
mod connection_loss;
mod deadline;
mod decode_error;
mod handler_drop;
mod handler_error;
mod oversize;
mod panic;
mod refusal;
mod server_stop;
mod value;
