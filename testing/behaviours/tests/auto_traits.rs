//! Asserts that the public types of the libraries are `Send` and `Sync`.
//!
//! The listings of the API do not record these traits, and a new private field can remove them from a type.
#![cfg(unix)]

use rpcnet::{Client, prelude::*};

macro_rules! assert_send_and_sync {
    ($($Type:ty),* $(,)?) => {
        const _: () = {
            const fn check<T: Send + Sync>() {}
            $(check::<$Type>();)*
        };
    };
}

assert_send_and_sync!(
    rpcnet::AnyChannel,
    rpcnet::CallError<u8>,
    rpcnet::Client,
    rpcnet::ClientConfig,
    rpcnet::ClientConfigBuilder,
    rpcnet::ConfigError,
    rpcnet::Context,
    rpcnet::ErrorKind,
    rpcnet::Executed,
    rpcnet::HandlerError,
    rpcnet::Identity,
    rpcnet::InProcess,
    rpcnet::Metadata,
    rpcnet::PeerIdentity,
    rpcnet::ResponseStream<u8, u8>,
    rpcnet::RpcError,
    rpcnet::Server,
    rpcnet::ServerBuilder<()>,
    rpcnet::ServerConfig,
    rpcnet::ServerConfigBuilder,
    rpcnet::ShutdownOutcome,
    rpcnet::Streaming<u8>,
    rpcnet::Target,
    rpcnet::User,
    rpcnet::blocking::BlockingResponses<u8, u8>,
    rpcnet::blocking::PlainBlockingResponses<u8>,
    rpcnet::channels::CapturedMetadata,
    rpcnet::channels::ConnectionState,
    rpcnet::channels::ConnectionWatch,
    rpcnet::channels::InterceptedAttempts<Client>,
    rpcnet::channels::InterceptedChannel<Client, ()>,
    rpcnet::channels::JsonClient<Client>,
    rpcnet::channels::Peer,
    rpcnet::channels::Remote<Client>,
    rpcnet::channels::RemoteCaller,
    rpcnet::channels::RoutedCall<'static>,
    rpcnet::channels::ServerChannel,
    rpcnet::errors::ErrorClass,
    rpcnet::errors::InvalidArgument,
    rpcnet::health::HealthClient<Client>,
    rpcnet::health::HealthMethods,
    rpcnet::health::HealthServer<()>,
    rpcnet::health::NotRunning,
    rpcnet::health::ReadinessReport,
    rpcnet::health::ServerInfo,
    rpcnet::interceptors::AttemptInterceptors,
    rpcnet::interceptors::Call,
    rpcnet::interceptors::CallEnd<'static>,
    rpcnet::interceptors::ConcurrencyLimit,
    rpcnet::interceptors::ContinueCall,
    rpcnet::interceptors::InjectFaults,
    rpcnet::interceptors::InvalidTraceContext,
    rpcnet::interceptors::ObserveCalls<()>,
    rpcnet::interceptors::RateLimit<u8>,
    rpcnet::interceptors::RequestLog,
    rpcnet::interceptors::RequireBearerToken<()>,
    rpcnet::interceptors::SendBearerToken,
    rpcnet::interceptors::Success,
    rpcnet::interceptors::TowerCall,
    rpcnet::interceptors::TowerInterceptor<()>,
    rpcnet::interceptors::TraceCalls,
    rpcnet::interceptors::TraceContext,
    rpcnet::metrics::CallMetrics,
    rpcnet::metrics::MethodDurations,
    rpcnet::metrics::MetricDefinition,
    rpcnet::models::BatchError,
    rpcnet::models::Batcher<(), u8, u8>,
    rpcnet::models::ShapeError,
    rpcnet::models::Slot,
    rpcnet::models::Tensor<u8>,
    rpcnet::monitoring::ConnectionLoad,
    rpcnet::monitoring::ErrorCount,
    rpcnet::monitoring::MethodActivity,
    rpcnet::monitoring::NotReady,
    rpcnet::monitoring::OutgoingConnection,
    rpcnet::monitoring::ServerLoad,
    rpcnet::monitoring::ServerMonitor,
    rpcnet::monitoring::Wait,
    rpcnet::reflection::CallerSchema,
    rpcnet::reflection::DescribedAs<u8, u8>,
    rpcnet::reflection::MethodUsage,
    rpcnet::reflection::ReflectionClient<Client>,
    rpcnet::reflection::ReflectionError,
    rpcnet::reflection::ReflectionMethods,
    rpcnet::reflection::ReflectionServer<()>,
    rpcnet::reflection::Usage,
    rpcnet::services::Credentials,
    rpcnet::services::EncodedCall,
    rpcnet::services::InterceptedService<(), ()>,
    rpcnet::services::Method,
    rpcnet::services::MethodKind,
    rpcnet::services::Reply,
    rpcnet::services::ScopedFuture<()>,
    rpcnet::services::ServiceDescriptor,
    rpcnet::streaming::FallibleRequests<()>,
    rpcnet::streaming::PlainResponseStream<u8>,
    rpcnet::streaming::RawResponseStream,
    rpcnet::transport::Carrier,
    rpcnet::transport::CipherSuite,
    rpcnet::transport::CongestionController,
    rpcnet::transport::IpAndPort,
    rpcnet::transport::Pem,
    rpcnet::transport::PluginProcess,
    rpcnet::transport::UpgradeHook,
    rpcnet::transport::UpgradeRequest,
    rpcnet::transport::WebSocketService<()>,
    rpcnet::channels::JsonStream,
);

assert_send_and_sync!(
    rpcnet_admin::Admin,
    rpcnet_admin::AdminBuilder,
    rpcnet_admin::InstallError,
    rpcnet_admin::Metrics,
    rpcnet_admin::StartError,
);

assert_send_and_sync!(
    rpcnet_cluster::AttemptEvent<'static>,
    rpcnet_cluster::AttemptResult<'static>,
    rpcnet_cluster::ClusterChannel,
    rpcnet_cluster::ClusterClient,
    rpcnet_cluster::ClusterClientBuilder<()>,
    rpcnet_cluster::ClusterConfig,
    rpcnet_cluster::ClusterConfigBuilder,
    rpcnet_cluster::ClusterEvent,
    rpcnet_cluster::ClusterHealth,
    rpcnet_cluster::ClusterMembership,
    rpcnet_cluster::ClusterServer,
    rpcnet_cluster::ClusterServerBuilder<()>,
    rpcnet_cluster::ClusterSnapshot,
    rpcnet_cluster::DialInWorkers,
    rpcnet_cluster::Directors,
    rpcnet_cluster::DnsWorkers,
    rpcnet_cluster::EnableClusterError,
    rpcnet_cluster::Events,
    rpcnet_cluster::FailureDetectorConfig,
    rpcnet_cluster::Filter,
    rpcnet_cluster::FilterError,
    rpcnet_cluster::JoinError,
    rpcnet_cluster::LeftError,
    rpcnet_cluster::MembershipSyncService,
    rpcnet_cluster::Node,
    rpcnet_cluster::NodeHealth,
    rpcnet_cluster::NodeRegistry,
    rpcnet_cluster::NodeSnapshot,
    rpcnet_cluster::ParseSnapshotError,
    rpcnet_cluster::Profile,
    rpcnet_cluster::Quorum,
    rpcnet_cluster::Registration<'static>,
    rpcnet_cluster::ResyncError,
    rpcnet_cluster::Seed,
    rpcnet_cluster::SelectError,
    rpcnet_cluster::StartError,
    rpcnet_cluster::StaticWorkers,
    rpcnet_cluster::View,
    rpcnet_cluster::Voters,
    rpcnet_cluster::WorkerEvent<'static>,
    rpcnet_cluster::WorkerRegistry,
    rpcnet_cluster::WorkerSink,
    rpcnet_cluster::balance::CallGuard,
    rpcnet_cluster::__internal::CallOutcome,
    rpcnet_cluster::__internal::CandidateOptions,
    rpcnet_cluster::balance::Candidates,
    rpcnet_cluster::__internal::Hedging,
    rpcnet_cluster::balance::LoadBalancingStrategy,
    rpcnet_cluster::__internal::LoadReport,
    rpcnet_cluster::__internal::LoadShedder,
    rpcnet_cluster::__internal::OutlierDetector,
    rpcnet_cluster::balance::PickRequest<'static>,
    rpcnet_cluster::__internal::RetryBudget,
    rpcnet_cluster::balance::Subset,
    rpcnet_cluster::__internal::TimedCall,
    rpcnet_cluster::__internal::TriedWorkers,
    rpcnet_cluster::balance::Worker,
    rpcnet_cluster::balance::WorkerInfo,
    rpcnet_cluster::__internal::WorkerTracker,
    rpcnet_cluster::metrics::MetricsObserver,
);

assert_send_and_sync!(
    rpcnet_gen::Builder,
    rpcnet_gen::Error,
    rpcnet_gen::FileState,
    rpcnet_gen::Parts,
    rpcnet_gen::Report,
);

assert_send_and_sync!(
    rpcnet_grpc::Binding,
    rpcnet_grpc::Code,
    rpcnet_grpc::GrpcGateway,
    rpcnet_grpc::GrpcGatewayBuilder<Client>,
    rpcnet_grpc::GrpcService<Client>,
    rpcnet_grpc::MessageError,
    rpcnet_grpc::StartError,
    rpcnet_grpc::Status,
    rpcnet_grpc::UnknownEnumValue,
    rpcnet_grpc::WellKnown<u8>,
);

assert_send_and_sync!(
    rpcnet_http::Gateway,
    rpcnet_http::GatewayBuilder<Client>,
    rpcnet_http::GatewayService<Client>,
    rpcnet_http::StartError,
);

assert_send_and_sync!(
    rpcnet_membership::BulkRequest,
    rpcnet_membership::Counters,
    rpcnet_membership::Event,
    rpcnet_membership::FailureDetector,
    rpcnet_membership::Identity,
    rpcnet_membership::MemberState,
    rpcnet_membership::Membership,
    rpcnet_membership::NodeId,
    rpcnet_membership::NodeIdError,
    rpcnet_membership::NodeIdHash,
    rpcnet_membership::NodeSecrets,
    rpcnet_membership::NodeView<'static>,
    rpcnet_membership::PendingMerge,
    rpcnet_membership::Record,
    rpcnet_membership::Settings,
    rpcnet_membership::SettingsError,
    rpcnet_membership::TagError,
    rpcnet_membership::Tags,
    rpcnet_membership::Time,
    rpcnet_membership::Transmit,
    rpcnet_membership::datagram::Authenticator,
    rpcnet_membership::datagram::BootId,
    rpcnet_membership::datagram::ClusterKey,
    rpcnet_membership::datagram::DatagramCounters,
    rpcnet_membership::datagram::DerivedKey,
    rpcnet_membership::datagram::KeyId,
    rpcnet_membership::datagram::Keyring,
    rpcnet_membership::datagram::KeyringError,
    rpcnet_membership::datagram::Opened<'static>,
    rpcnet_membership::datagram::ParseKeyError,
    rpcnet_membership::datagram::SealError,
    rpcnet_membership::random::Random,
);

assert_send_and_sync!(
    rpcnet_protobuf::BoundMessage,
    rpcnet_protobuf::BoundMethod,
    rpcnet_protobuf::Format,
    rpcnet_protobuf::Imported,
    rpcnet_protobuf::Proto,
    rpcnet_protobuf::ProtoError,
    rpcnet_protobuf::TranscodeError,
    rpcnet_protobuf::TypePaths,
    rpcnet_protobuf::TypedError,
);

assert_send_and_sync!(
    rpcnet_schema::Difference,
    rpcnet_schema::Effect,
    rpcnet_schema::EnumRepresentation,
    rpcnet_schema::Field,
    rpcnet_schema::Fields,
    rpcnet_schema::MethodDescription,
    rpcnet_schema::Native,
    rpcnet_schema::Primitive,
    rpcnet_schema::ServiceDescription,
    rpcnet_schema::Type,
    rpcnet_schema::TypeDefinition,
    rpcnet_schema::TypeDetails,
    rpcnet_schema::Value,
    rpcnet_schema::Variant,
    rpcnet_schema::walk::Path,
    rpcnet_schema::walk::UnknownEntry<'static>,
);

// These contain a function or a body of another library that is only `Send`. A `TestCluster` stays on its thread.
const _: () = {
    const fn check<T: Send>() {}
    check::<(rpcnet_cluster::DialIn, rpcnet_grpc::ResponseBody, rpcnet_http::ResponseBody)>();
};

#[rpcnet::service]
trait Feed {
    async fn echo(&self, numbers: Streaming<u64>) -> impl Stream<Item = u64> {
        Holder(numbers).first().await
    }
}

impl Feed for () {}

/// The future of a method with `&self` is `Send` only if the stream is `Sync`.
struct Holder<S>(S);

impl<S> Holder<S> {
    async fn first(&self) -> impl Stream<Item = u64> + use<S> {
        tokio::task::yield_now().await;
        rpcnet::stream::iter([1])
    }
}

#[tokio::test]
async fn tasks_can_borrow_structs_with_streams() -> Result<(), Box<dyn std::error::Error>> {
    let client = FeedClient::new(InProcess::new(FeedServer::new(())));
    let mut holder = Holder(client.echo(rpcnet::stream::iter([1])).await?);
    let task = tokio::spawn(async move {
        drop(holder.first().await);
        holder.0.next().await
    });
    assert_eq!(task.await?, Some(Ok(1)));
    Ok(())
}
