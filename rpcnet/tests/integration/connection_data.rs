//! Values that handlers keep for one connection.

use std::sync::{
    Mutex,
    atomic::{AtomicU32, Ordering},
};

use rpcnet::prelude::*;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use crate::common::{development, network};

#[rpcnet::service]
trait Daemon {
    async fn count(&self) -> Option<u32>;
}

struct Sessions {
    ended: UnboundedSender<u32>,
    /// Contexts that outlive their connections.
    kept: Mutex<Vec<Context>>,
}

struct Session {
    calls: AtomicU32,
    ended: UnboundedSender<u32>,
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.ended.send(*self.calls.get_mut());
    }
}

impl Daemon for Sessions {
    async fn count(&self) -> Option<u32> {
        let context = Context::current()?;
        self.kept.lock().expect("no panic").push(context.clone());
        assert_eq!(context.connection_data(|| "another type").as_deref(), Some(&"another type"));
        let session = context.connection_data(|| Session { calls: AtomicU32::new(0), ended: self.ended.clone() })?;
        Some(session.calls.fetch_add(1, Ordering::Relaxed) + 1)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_connection_has_a_value_that_ends_with_it() -> Result<(), Box<dyn std::error::Error>> {
    let folder = tempfile::tempdir()?;
    let socket = folder.path().join("socket");
    let (ended, mut ends) = unbounded_channel();
    let config = development().with_tcp_fallback(true).with_unix_socket(&socket).build()?;
    let server = Server::builder(config).service(DaemonServer::new(Sessions { ended, kept: Mutex::default() }));
    let server = server.start().await?;
    let addr = server.local_addr();
    for target in [addr.to_string(), format!("tcp://{addr}"), format!("unix:{}", socket.display())] {
        let first = Client::connect(&target, network::client().build()?).await?;
        let second = Client::connect(&target, network::client().build()?).await?;
        let count = |client: &Client| DaemonClient::new(client.clone()).count();
        assert_eq!([count(&first).await?, count(&second).await?, count(&first).await?], [Some(1), Some(1), Some(2)]);
        first.close().await;
        assert_eq!(ends.recv().await, Some(2), "{target}");

        second.reconnect().await?;
        assert_eq!(ends.recv().await, Some(1), "{target}");
        assert_eq!(count(&second).await?, Some(1));
        second.close().await;
        assert_eq!(ends.recv().await, Some(1), "{target}");
    }
    Ok(())
}

#[cfg(feature = "json")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_calls_have_none_of_their_connection() -> Result<(), Box<dyn std::error::Error>> {
    struct Counter;
    impl Daemon for Counter {
        async fn count(&self) -> Option<u32> {
            Some(Context::current()?.connection_data(AtomicU32::default)?.fetch_add(1, Ordering::Relaxed) + 1)
        }
    }
    let server = Server::builder(development().build()?).service(DaemonServer::new(Counter)).start().await?;
    let connection = crate::common::raw_client(&server).await;
    let director = DaemonClient::new(InProcess::new(DaemonServer::forward(connection.clone())));
    let gateway = rpcnet::JsonClient::new(connection.clone()).forwarding();
    for calls in 1..=2 {
        assert_eq!(director.count().await?, None);
        assert_eq!(gateway.unary("Daemon.count", "{}").await?, "null");
        assert_eq!(DaemonClient::new(connection.clone()).count().await?, Some(calls));
    }
    Ok(())
}
