//! Generated from `renamed_crate.in.rs`.

trait Ping: crate::vendored::network::__private::Send + crate::vendored::network::__private::Sync + 'static {
    fn ping(
        &self,
    ) -> impl crate::vendored::network::__private::Send + crate::vendored::network::__private::Future<
        Output = Result<(), String>,
    >;
}
/// An alias of [`Ping`], the trait that servers implement.
#[allow(unused_imports)]
use Ping as PingHandler;
/// The descriptors of the methods of [`Ping`].
#[allow(dead_code)]
struct PingMethods;
#[allow(dead_code, non_upper_case_globals)]
impl PingMethods {
    /// The descriptor of `Ping.ping`.
    const ping: crate::vendored::network::__private::Method = crate::vendored::network::__private::Method::new(
        "Ping.ping",
        &[],
    );
    /// The descriptor of the service `Ping`.
    const SERVICE: crate::vendored::network::__private::ServiceDescriptor = crate::vendored::network::__private::ServiceDescriptor::new(
        "Ping",
        &[Self::ping],
    );
}
#[allow(dead_code)]
struct __PingTypes;
impl crate::vendored::network::__private::Signature<0> for __PingTypes {
    const DESCRIPTOR: &'static crate::vendored::network::__private::Method = &PingMethods::ping;
    type Types = crate::vendored::network::__private::Checked<
        ((), Result<(), String>),
        {
            <() as crate::vendored::network::__private::Wire>::FITS
                && <String as crate::vendored::network::__private::advice::ApplicationError>::FITS
        },
    >;
}
crate::vendored::network::__private::register_errors!(__PingTypes : 0);
crate::vendored::network::__private::describe!(__PingTypes : "Ping", "", 0 : "");
#[allow(non_snake_case)]
mod __PingClient {
    /// A client of [`Ping`](super::Ping). Create one with [`connect`](Self::connect), or with [`new`](Self::new) for an existing channel.
    #[derive(
        crate::vendored::network::__private::Clone,
        crate::vendored::network::__private::Debug
    )]
    #[allow(dead_code)]
    pub struct PingClient<C = crate::vendored::network::Client> {
        pub(super) caller: crate::vendored::network::__private::Caller<C>,
    }
}
#[allow(unused_imports)]
use __PingClient::PingClient as PingClient;
#[allow(dead_code)]
impl __PingClient::PingClient {
    /// Connects to a server.
    ///
    /// # Errors
    ///
    /// Returns an error if the connection cannot be established.
    ///
    /// # Panics
    ///
    /// Panics if it is called outside of a tokio runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the attempt to connect.
    fn connect(
        target: impl crate::vendored::network::__private::Into<
            crate::vendored::network::__private::Target,
        >,
        config: crate::vendored::network::__private::ClientConfig,
    ) -> impl crate::vendored::network::__private::Future<
        Output = crate::vendored::network::__private::Result<
            Self,
            crate::vendored::network::__private::RpcError,
        >,
    > + crate::vendored::network::__private::Send {
        let target: crate::vendored::network::__private::Target = crate::vendored::network::__private::Into::into(
            target,
        );
        async move {
            crate::vendored::network::__private::Result::map(
                crate::vendored::network::__private::Client::connect(target, config)
                    .await,
                Self::new,
            )
        }
    }
}
#[allow(dead_code, private_interfaces)]
impl<C: crate::vendored::network::__private::Channel> __PingClient::PingClient<C> {
    /// Creates a client that sends its calls over `channel`.
    #[must_use]
    fn new(channel: C) -> Self {
        Self {
            caller: crate::vendored::network::__private::Caller::new(channel),
        }
    }
    /// Returns a client whose calls have this timeout, which is capped at 30 days.
    #[must_use]
    fn with_timeout(
        &self,
        timeout: crate::vendored::network::__private::Duration,
    ) -> Self {
        Self {
            caller: crate::vendored::network::__private::Caller::with_timeout(
                &self.caller,
                timeout,
            ),
        }
    }
    /// Returns a client that sends `metadata` with each call. Replaces metadata that was set before.
    #[must_use]
    fn with_metadata(
        &self,
        metadata: crate::vendored::network::__private::Metadata,
    ) -> Self {
        Self {
            caller: crate::vendored::network::__private::Caller::with_metadata(
                &self.caller,
                metadata,
            ),
        }
    }
    /// Returns a client that stores the metadata of each response in `metadata`.
    #[must_use]
    fn with_response_metadata(
        &self,
        metadata: &crate::vendored::network::__private::CapturedMetadata,
    ) -> Self {
        Self {
            caller: crate::vendored::network::__private::Caller::with_response_metadata(
                &self.caller,
                metadata,
            ),
        }
    }
    /// Calls `Ping.ping`.
    fn ping(
        &self,
    ) -> impl crate::vendored::network::__private::Future<
        Output = crate::vendored::network::__private::Result<
            (),
            crate::vendored::network::__private::CallError<String>,
        >,
    > + crate::vendored::network::__private::Send + use<C> {
        self.caller.unary::<__PingTypes, 0>(())
    }
}
#[allow(non_snake_case)]
mod __PingServer {
    /// The service [`Ping`](super::Ping). Add it to a server, or call [`serve`](Self::serve) to run it alone.
    #[derive(crate::vendored::network::__private::Debug)]
    #[allow(dead_code)]
    pub struct PingServer<H> {
        pub(super) handler: crate::vendored::network::__private::Arc<H>,
    }
}
#[allow(unused_imports)]
use __PingServer::PingServer as PingServer;
#[allow(dead_code)]
impl<H: Ping> __PingServer::PingServer<H> {
    /// Creates a service whose calls are handled by `handler`.
    #[must_use]
    fn new(handler: H) -> Self {
        Self::from_arc(crate::vendored::network::__private::Arc::new(handler))
    }
    /// Creates a service whose calls are handled by a shared `handler`.
    #[must_use]
    fn from_arc(handler: crate::vendored::network::__private::Arc<H>) -> Self {
        Self { handler }
    }
    /// Runs a server with only this service.
    ///
    /// Logs the server's address at the level `info`. Returns only after another process has taken over the
    /// port (see `ServerConfigBuilder::with_handover_socket`) and the calls in flight have ended. Streaming
    /// calls are cancelled after the server's maximum timeout.
    ///
    /// # Errors
    ///
    /// Returns an error if the server cannot be started.
    fn serve(
        self,
        config: crate::vendored::network::__private::ServerConfig,
    ) -> impl crate::vendored::network::__private::Future<
        Output = crate::vendored::network::__private::Result<
            (),
            crate::vendored::network::__private::RpcError,
        >,
    > + crate::vendored::network::__private::Send {
        crate::vendored::network::__private::serve(self, config)
    }
}
impl<H> crate::vendored::network::__private::Clone for __PingServer::PingServer<H> {
    fn clone(&self) -> Self {
        Self {
            handler: crate::vendored::network::__private::Arc::clone(&self.handler),
        }
    }
}
impl<H: Ping> crate::vendored::network::__private::Service
for __PingServer::PingServer<H> {
    const DESCRIPTOR: &'static crate::vendored::network::__private::ServiceDescriptor = &PingMethods::SERVICE;
    crate::vendored::network::__private::describe!(__PingTypes);
    async fn call(
        self,
        call: crate::vendored::network::__private::EncodedCall,
    ) -> crate::vendored::network::__private::Reply {
        if call.is(&PingMethods::ping) {
            let handle = |()| <H as Ping>::ping(&self.handler);
            return call.unary::<__PingTypes, 0, _, _>(handle).await;
        }
        call.unknown_method()
    }
}
#[allow(dead_code)]
impl __PingServer::PingServer<()> {
    /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
    #[must_use]
    fn forward(
        channel: impl crate::vendored::network::__private::Channel,
    ) -> impl crate::vendored::network::__private::Service {
        crate::vendored::network::__private::forward_to::<__PingTypes>(channel)
    }
    /// Creates a service that passes each call on to the channel that `route(&channel, &call)` returns.
    #[must_use]
    fn forward_with<
        C: crate::vendored::network::__private::Channel,
        D: crate::vendored::network::__private::Channel,
    >(
        channel: C,
        route: impl crate::vendored::network::__private::Route<C, D>,
    ) -> impl crate::vendored::network::__private::Service {
        crate::vendored::network::__private::forward_with::<
            __PingTypes,
            C,
            D,
        >(channel, route)
    }
}
crate::vendored::network::__private::forward!(__PingTypes, PingMethods : 0 unary);
