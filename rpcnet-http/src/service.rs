//! The gateway as a tower service.

use std::{
    any::Any,
    convert::Infallible,
    fmt,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use hyper::{
    Request, Response,
    body::{Body, Bytes, Frame, SizeHint},
};
use rpcnet::Channel;
use rpcnet_gateway::Busy;

use crate::{routes, state::State};

/// A gateway inside another HTTP server, such as axum or hyper. [`GatewayBuilder::into_service`] creates it.
///
/// It expects paths without a prefix, as axum's `nest_service` passes them. The HTTP server should set `TCP_NODELAY`,
/// and runs on tokio. Clones share their limits. A [`RemoteCaller`](rpcnet::RemoteCaller) in the extensions of a
/// request names its client to a [`ServerChannel`](rpcnet::channels::ServerChannel), whose handlers can
/// [read all extensions](rpcnet::Context::extension), as in `context.extension::<http::Extensions>()?.get::<Tenant>()`.
/// A server that requires client certificates refuses requests without a `RemoteCaller` that has a verified identity.
///
/// ```
/// # async fn example(client: rpcnet::Client) -> Result<(), rpcnet_http::StartError> {
/// let gateway = rpcnet_http::Gateway::builder(client).with_public_url("/api").into_service().await?;
/// let app: axum::Router = axum::Router::new().nest_service("/api", gateway);
/// # Ok(())
/// # }
/// ```
///
/// [`GatewayBuilder::into_service`]: crate::GatewayBuilder::into_service
#[derive(Clone)]
pub struct GatewayService<C> {
    state: Arc<State<C>>,
}

impl<C: Channel> GatewayService<C> {
    pub(crate) fn new(state: Arc<State<C>>) -> Self {
        Self { state }
    }

    /// Makes `/readyz` fail, so that load balancers choose other gateways. This gateway continues to serve calls.
    pub fn start_draining(&self) {
        self.state.drain.start();
    }

    /// Refuses new calls with status 503, and ends those in flight like
    /// [`Gateway::shutdown`](crate::Gateway::shutdown). Returns whether all of them have ended in time.
    ///
    /// Call it before or during the graceful shutdown of the HTTP server, which would otherwise wait for endless
    /// streams.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the gateway accepts no more calls, but does not cancel those in flight.
    pub async fn shutdown(&self, timeout: Duration) -> bool {
        self.state.drain.shutdown(timeout).await
    }
}

impl<C, B> tower_service::Service<Request<B>> for GatewayService<C>
where
    C: Channel,
    B: Body<Data = Bytes, Error: fmt::Display> + Send + 'static,
{
    type Response = Response<ResponseBody>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        let of_layers = OfLayers(Arc::new(request.extensions().clone()));
        request.extensions_mut().insert(of_layers);
        let response = routes::respond(Arc::clone(&self.state), request.map(crate::body::boxed), Busy::default());
        Box::pin(async move { Ok(response.await.map(ResponseBody)) })
    }
}

/// The extensions that a request had when it arrived from the layers of the other server.
#[derive(Clone)]
pub(crate) struct OfLayers(pub(crate) Arc<dyn Any + Send + Sync>);

impl<C> fmt::Debug for GatewayService<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GatewayService").finish_non_exhaustive()
    }
}

/// The body of a response of a [`GatewayService`]. Dropping the body of an event stream cancels its call.
#[derive(Debug)]
pub struct ResponseBody(routes::Body);

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Pin::new(&mut self.0).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}
