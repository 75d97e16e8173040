//! A server's interceptors learn why a handler has failed, and its callers do not.

use std::{future::pending, panic::resume_unwind, time::Duration};

use rpcnet::{
    AnyChannel, ClassifiedError, ErrorClass, HandlerError, InProcess, Service,
    interceptors::{CallEnd, ObserveCalls},
};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

#[derive(Debug, Serialize, Deserialize)]
enum OrderError {
    Unknown { customer: String },
    Explained(u32),
}

impl ClassifiedError for OrderError {
    fn class(&self) -> ErrorClass {
        ErrorClass::NotFound
    }

    fn text_for_logs(&self) -> Option<String> {
        let Self::Explained(order) = self else { return None };
        Some(format!("no order {order}"))
    }
}

#[rpcnet::service]
trait Orders {
    async fn place(&self, fault: String) -> Result<(), HandlerError>;
    async fn find(&self, is_explained: bool) -> Result<(), OrderError>;
    async fn hang(&self);
}

/// Has a client for its own dependency, unless it is that dependency.
struct Shop(Option<OrdersClient<AnyChannel>>);

impl Orders for Shop {
    async fn place(&self, fault: String) -> Result<(), HandlerError> {
        let dependency = self.0.as_ref().ok_or("no dependency")?;
        match fault.as_str() {
            "message" => Err(HandlerError::unavailable("replica is\nlagging")),
            "unexpected" => Err(std::io::Error::other("disk is full"))?,
            "panic" => resume_unwind(Box::new("index out of range")),
            "dependency" => dependency.find(false).await.map_err(|_| HandlerError::conflict("sold out")),
            "typed dependency" => Ok(dependency.find(false).await?),
            _ => Ok(dependency.hang().await?),
        }
    }

    async fn find(&self, is_explained: bool) -> Result<(), OrderError> {
        Err(if is_explained { OrderError::Explained(7) } else { OrderError::Unknown { customer: "Ada".into() } })
    }

    async fn hang(&self) {
        pending().await
    }
}

fn observed() -> (OrdersClient<AnyChannel>, mpsc::UnboundedReceiver<Option<String>>) {
    let (sender, causes) = mpsc::unbounded_channel();
    let observer = ObserveCalls::new(move |end: &CallEnd<'_>| {
        let cause = end.error.and_then(|error| error.handler_cause());
        sender.send(cause.map(str::to_owned)).expect("the test reads");
    });
    let dependency = OrdersClient::new(AnyChannel::new(InProcess::new(OrdersServer::new(Shop(None)))));
    let service = OrdersServer::new(Shop(Some(dependency))).with_interceptor(observer);
    (OrdersClient::new(AnyChannel::new(InProcess::new(service))).with_timeout(Duration::from_secs(1)), causes)
}

#[tokio::test(start_paused = true)]
async fn each_kind_of_failure_has_its_cause() {
    let (client, mut causes) = observed();
    for (fault, cause) in [
        ("message", r"replica is\nlagging"),
        ("unexpected", "disk is full"),
        ("panic", "index out of range"),
        ("dependency", "sold out (last failed call: Orders.find, NOT_FOUND)"),
        (
            "typed dependency",
            "the handler returned an error: OrderError::Unknown (last failed call: Orders.find, NOT_FOUND)",
        ),
        ("slow dependency", "waiting for Orders.hang"),
    ] {
        let error = client.place(fault.into()).await.expect_err(fault);
        assert!(
            !format!("{error} {error:?}").contains(cause) || fault == "message" || fault == "slow dependency",
            "{error}"
        );
        assert_eq!(causes.recv().await.flatten().as_deref(), Some(cause));
    }
}

#[tokio::test(start_paused = true)]
async fn typed_error_has_no_fields_unless_its_type_asks() {
    let (client, mut causes) = observed();
    for (is_explained, cause) in [(false, "OrderError::Unknown"), (true, "no order 7")] {
        client.find(is_explained).await.expect_err("as implemented");
        assert_eq!(causes.recv().await.flatten().as_deref(), Some(cause));
    }
}
