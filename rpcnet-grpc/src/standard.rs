//! gRPC's standard services for health checks and reflection. Their calls do not reach the channel.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use connectrpc::{CodecFormat, ConnectError, EncodedStream, Router};
use connectrpc_health::{Checker, HEALTH_SERVICE_NAME, HealthExt, HealthService, Status, StatusStream};
use connectrpc_reflection::{Reflector, SERVER_REFLECTION_SERVICE_NAME, SERVER_REFLECTION_V1ALPHA_SERVICE_NAME};
use futures::{StreamExt, stream};
use rpcnet::{
    __internal::channel::{Availability, StreamingCall},
    Channel,
};
use rpcnet_gateway::{Drain, DrainPhase, InFlight};
use rpcnet_protobuf::{BoundMethod, Proto};
use tokio::time::timeout;

use crate::{StartError, state::State};

pub(crate) fn router(
    channel: &impl Channel,
    proto: &Proto,
    methods: &[BoundMethod],
    state: &State,
) -> Result<Router, StartError> {
    let probe = |name: &str| {
        let call = StreamingCall::raw(name, Duration::ZERO);
        Arc::new(Probe { channel: channel.clone(), call, drain: state.drain.clone() })
    };
    let mut probes = BTreeMap::new();
    for method in methods {
        let service = method.path().split('/').next().unwrap_or_default();
        probes.entry(service.to_owned()).or_insert_with(|| probe(method.name()));
    }
    let mut router = Router::new();
    if state.settings.has_reflection {
        router = connectrpc_reflection::install(router, reflector(proto, probes.keys().map(String::as_str).collect())?);
    }
    // The empty name stands for the whole server.
    probes.insert(String::new(), probe(""));
    let router = Arc::new(HealthService::new(Health(probes))).register(router);
    Ok(connectrpc_health::apply_request_limits(router, connectrpc_health::request_limits()))
}

fn reflector(proto: &Proto, mut services: Vec<&str>) -> Result<Reflector, StartError> {
    let invalid = |error| StartError::Configuration(format!("{error}: fix the file, or remove `with_reflection`"));
    let mut reflector = Reflector::from_descriptor_set_bytes(&proto.descriptor_set()).map_err(invalid)?;
    if !reflector.service_names().iter().any(|name| name == HEALTH_SERVICE_NAME) {
        let health = Proto::parse_files(&[("grpc/health/v1/health.proto", HEALTH_PROTO)])?;
        reflector.add_descriptor_set_bytes(&health.descriptor_set()).map_err(invalid)?;
    }
    services.extend([HEALTH_SERVICE_NAME, SERVER_REFLECTION_SERVICE_NAME, SERVER_REFLECTION_V1ALPHA_SERVICE_NAME]);
    services.sort_unstable();
    services.dedup();
    Ok(reflector.with_services(services))
}

/// Returns the states of a service that the gateway lacks, until a shutdown. connectrpc has no such status.
pub(crate) fn watch_unknown(codec: CodecFormat, mut in_flight: InFlight) -> EncodedStream {
    const BINARY: &[u8] = &[0x08, 3];
    let unknown = if codec == CodecFormat::Json { br#"{"status":"SERVICE_UNKNOWN"}"# } else { BINARY };
    let closing = async move { in_flight.reached(DrainPhase::Closing).await };
    Box::pin(stream::iter([Ok(bytes::Bytes::from_static(unknown).into())]).chain(stream::pending().take_until(closing)))
}

/// The probe of each service.
struct Health<C>(BTreeMap<String, Arc<Probe<C>>>);

impl<C> Health<C> {
    fn probe(&self, service: &str) -> Result<Arc<Probe<C>>, ConnectError> {
        self.0.get(service).cloned().ok_or_else(|| ConnectError::not_found("the server has no such service"))
    }
}

impl<C: Channel> Checker for Health<C> {
    async fn check(&self, service: &str) -> Result<Status, ConnectError> {
        Ok(self.probe(service)?.status())
    }

    async fn watch(&self, service: &str) -> Result<StatusStream, ConnectError> {
        let changes = stream::unfold((self.probe(service)?, Status::Unknown), |(probe, last)| async move {
            let status = probe.changed(last).await?;
            Some((status, (probe, status)))
        });
        Ok(StatusStream::new(changes))
    }
}

/// Asks the channel whether a server would accept a call.
struct Probe<C> {
    channel: C,
    call: StreamingCall,
    drain: Drain,
}

impl<C: Channel> Probe<C> {
    fn status(&self) -> Status {
        let is_serving =
            self.drain.phase() == DrainPhase::Serving && self.channel.availability(&self.call) == Availability::Now;
        if is_serving { Status::Serving } else { Status::NotServing }
    }

    /// Waits for a status other than `last`. Returns `None` once a shutdown was reported.
    async fn changed(&self, last: Status) -> Option<Status> {
        let mut in_flight = self.drain.begin();
        loop {
            let phase = self.drain.phase();
            let status = self.status();
            if status != last {
                return Some(status);
            }
            if phase >= DrainPhase::Closing {
                return None;
            }
            let _ = timeout(WATCH_INTERVAL, in_flight.reached(DrainPhase::Closing)).await;
        }
    }
}

/// How often a watch runs the readiness checks, which report no changes by themselves.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Describes the health service to clients of reflection.
const HEALTH_PROTO: &str = r#"
syntax = "proto3";
package grpc.health.v1;
service Health {
  rpc Check(HealthCheckRequest) returns (HealthCheckResponse);
  rpc Watch(HealthCheckRequest) returns (stream HealthCheckResponse);
}
message HealthCheckRequest { string service = 1; }
message HealthCheckResponse {
  enum ServingStatus { UNKNOWN = 0; SERVING = 1; NOT_SERVING = 2; SERVICE_UNKNOWN = 3; }
  ServingStatus status = 1;
}
"#;
