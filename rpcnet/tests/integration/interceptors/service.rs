//! A service with all kinds of methods.
#![allow(unreachable_pub, reason = "as in the other tests")]

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use rpcnet::{Channel, ClientConfig, Metadata, ServerBuilder, interceptors::Interceptor, prelude::*, stream};

#[rpcnet::service]
pub trait Kinds {
    /// Returns the metadata `user`, and sends the metadata `handled` with the response.
    async fn user(&self) -> Result<String, String>;
    /// Returns an error, and sends the metadata `handled` with it.
    async fn fail(&self) -> Result<(), String>;
    /// Never completes.
    async fn wait(&self) -> Result<(), String>;
    /// Streams the numbers from 1 to `to`.
    async fn count(&self, to: u32) -> Result<impl Stream<Item = Result<u32, String>>, String>;
    /// Streams one number, and never ends.
    async fn subscribe(&self) -> Result<impl Stream<Item = Result<u32, String>>, String>;
    async fn sum(&self, numbers: Streaming<u32>) -> Result<u32, String>;
    async fn double(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String>;
}

/// The implementation of the service, which counts its calls.
#[derive(Clone, Default)]
pub struct MyKinds(Arc<AtomicUsize>);

impl MyKinds {
    pub fn calls(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    fn handle(&self) -> Context {
        self.0.fetch_add(1, Ordering::Relaxed);
        let context = Context::current().expect("handlers have a context");
        context.insert_response_metadata("handled", "yes").expect("a valid name");
        context
    }
}

impl Kinds for MyKinds {
    async fn user(&self) -> Result<String, String> {
        Ok(self.handle().metadata().text("user").unwrap_or("nobody").to_owned())
    }

    async fn fail(&self) -> Result<(), String> {
        self.handle();
        Err("as requested".to_owned())
    }

    async fn wait(&self) -> Result<(), String> {
        self.handle();
        std::future::pending().await
    }

    async fn count(&self, to: u32) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        self.handle();
        Ok(stream::iter((1..=to).map(Ok)))
    }

    async fn subscribe(&self) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        self.handle();
        Ok(stream::iter([Ok(1)]).chain(stream::pending()))
    }

    async fn sum(&self, mut numbers: Streaming<u32>) -> Result<u32, String> {
        self.handle();
        let mut sum = 0;
        while let Some(number) = numbers.next().await {
            sum += number.map_err(|error| error.to_string())?;
        }
        Ok(sum)
    }

    async fn double(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        self.handle();
        Ok(numbers.map(|number| number.map(|number| 2 * number).map_err(|error| error.to_string())))
    }
}

/// Starts a server and connects to it.
pub async fn serve<I: Interceptor>(
    handler: &MyKinds,
    add: impl FnOnce(ServerBuilder) -> ServerBuilder<I>,
) -> (Server, Client) {
    let builder = add(Server::builder(ServerConfig::development().build().expect("valid")));
    let builder = builder.service(KindsServer::new(handler.clone())).register("raw", async |message| Ok(message));
    let server = builder.start().await.expect("a free port");
    let config = ClientConfig::development();
    let client = Client::connect(server.local_addr(), config.build().expect("valid")).await;
    (server, client.expect("the server runs"))
}

/// Makes a call of each kind, and returns the errors.
pub async fn call_all_kinds<C: Channel>(client: &KindsClient<C>) -> [Option<CallError<String>>; 4] {
    let mut counted = client.count(2).await;
    if let Ok(items) = &mut counted {
        assert_eq!(items.map(|item| item.expect("an item")).collect::<Vec<_>>().await, [1, 2]);
    }
    let mut doubled = client.double(stream::iter([1, 2])).await;
    if let Ok(items) = &mut doubled {
        assert_eq!(items.map(|item| item.expect("an item")).collect::<Vec<_>>().await, [2, 4]);
    }
    let sum = client.sum(stream::iter([1, 2])).await;
    assert_eq!(*sum.as_ref().unwrap_or(&3), 3);
    [client.user().await.err(), counted.err(), sum.err(), doubled.err()]
}

pub fn metadata(name: &str, value: &str) -> Metadata {
    let mut metadata = Metadata::new();
    metadata.insert(name, value.to_owned()).expect("a valid name");
    metadata
}

/// Returns the failure of a call.
pub fn failure<T>(result: Result<T, CallError<String>>) -> RpcError {
    match result {
        Err(CallError::Rpc(error)) => error,
        Err(CallError::Application(error)) => panic!("the handler returned an error: {error}"),
        Ok(_) => panic!("the call succeeded"),
    }
}
