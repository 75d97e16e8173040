//! The peer of the gRPC gateway.

use futures::{StreamExt, stream::BoxStream};
use interfaces::{echo::ticks, pb};
use tokio::net::TcpListener;
use tonic::{
    Request, Response, Status,
    transport::{Server, server::TcpIncoming},
};

use crate::ANY_PORT;

struct Handler;

/// Implements a service, with methods that return their request, and with further items.
macro_rules! echoes {
    ($service:path, [$($method:ident: $message:ident),*], { $($further:tt)* }) => {
        #[tonic::async_trait]
        impl $service for Handler {
            $(async fn $method(&self, request: Request<pb::$message>) -> Result<Response<pb::$message>, Status> {
                Ok(Response::new(request.into_inner()))
            })*

            $($further)*
        }
    };
}

echoes! {
    pb::echo_server::Echo,
    [
        small: SmallValue, records: RecordsValue, prices: PricesValue, document: DocumentValue, text: TextValue,
        file: FileValue, floats: FloatsValue
    ],
    {
        type TicksStream = BoxStream<'static, Result<pb::Tick, Status>>;

        async fn signed(&self, request: Request<pb::SignedValue>) -> Result<Response<pb::RecordsValue>, Status> {
            Ok(Response::new(pb::RecordsValue { value: request.into_inner().value }))
        }

        async fn ticks(&self, request: Request<pb::Count>) -> Result<Response<Self::TicksStream>, Status> {
            let items = ticks(request.into_inner().value);
            let messages = items.map(|tick| pb::Tick { index: tick.index, symbol: tick.symbol, price: tick.price });
            Ok(Response::new(messages.map(Ok).boxed()))
        }
    }
}

echoes! {
    pb::extra_server::Extra,
    [
        event: EventValue, labels: LabelsValue, settings: SettingsValue, session: SessionValue, events: EventsValue,
        counters: CountersValue, digests: DigestsValue, ids: IdsValue, tensor: TensorValue, blob: BlobValue
    ],
    {}
}

/// Starts the server, and returns its port.
pub async fn start() -> anyhow::Result<u16> {
    let listener = TcpListener::bind(ANY_PORT).await?;
    let port = listener.local_addr()?.port();
    let router = Server::builder()
        .add_service(pb::echo_server::EchoServer::new(Handler))
        .add_service(pb::extra_server::ExtraServer::new(Handler));
    tokio::spawn(router.serve_with_incoming(TcpIncoming::from(listener).with_nodelay(Some(true))));
    Ok(port)
}
