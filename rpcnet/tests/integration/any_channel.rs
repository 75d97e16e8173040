//! A client whose channel has no type parameter.

use std::sync::{Arc, Mutex};

use futures::TryStreamExt;
use rpcnet::{AnyChannel, Channel, interceptors::Call, prelude::*, stream};

use crate::common::{development, raw_client};

#[rpcnet::service]
trait Numbers {
    async fn one(&self) -> u8 {
        1
    }

    async fn many(&self) -> impl Stream<Item = u8> {
        stream::iter([1, 2])
    }
}

impl Numbers for () {}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_inside_and_outside_run_once_and_in_order() -> Result<(), Box<dyn std::error::Error>> {
    let server = Server::builder(development().build()?).service(NumbersServer::new(())).start().await?;
    let seen = Arc::new(Mutex::new(Vec::new()));
    let record = |name: &'static str| {
        let seen = Arc::clone(&seen);
        move |_: &mut Call| {
            seen.lock().expect("no panic").push(name);
            Ok(())
        }
    };
    let channels = [
        AnyChannel::new(raw_client(&server).await),
        AnyChannel::new(server.channel()),
        AnyChannel::new(InProcess::new(NumbersServer::new(()))),
    ];
    for channel in channels {
        let inner = channel.with_attempt_interceptor(record("attempt")).with_interceptor(Some(record("inner")));
        let inner = AnyChannel::new(inner.with_interceptor(false.then(|| record("absent"))));
        let client = NumbersClient::new(AnyChannel::new(inner.with_interceptor(record("outer"))));
        assert_eq!(tokio::spawn(client.one()).await??, 1);
        assert_eq!(client.many().await?.try_collect::<Vec<_>>().await?, [1, 2]);
        assert_eq!(std::mem::take(&mut *seen.lock().expect("no panic")), ["outer", "inner", "attempt"].repeat(2));
    }
    Ok(())
}
