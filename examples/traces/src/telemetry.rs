//! The usual setup of OpenTelemetry's SDK and of logs. Nothing in it is specific to rpcnet.

use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{SpanExporter, WithHttpConfig};
use opentelemetry_sdk::{Resource, trace::SdkTracerProvider};
use tracing::{Level, level_filters::LevelFilter};
use tracing_subscriber::{EnvFilter, Layer, layer::SubscriberExt, util::SubscriberInitExt};

use crate::http::OnRuntime;

/// Logs to the standard error, and exports spans if `OTEL_EXPORTER_OTLP_ENDPOINT` names a collector, such as
/// `http://localhost:4318`. Call `shutdown` on the result before the program ends, so that the last spans are exported.
pub(crate) fn start(program: &str, log_level: Level) -> anyhow::Result<SdkTracerProvider> {
    let resource = Resource::builder().with_service_name(program.to_owned()).build();
    let mut provider = SdkTracerProvider::builder().with_resource(resource);
    if std::env::var_os("OTEL_EXPORTER_OTLP_ENDPOINT").is_some() {
        // `with_http_client` is not necessary if `opentelemetry-otlp` has its default features: see `http.rs`.
        let exporter = SpanExporter::builder().with_http().with_http_client(OnRuntime::new()).build()?;
        provider = provider.with_batch_exporter(exporter);
    }
    let provider = provider.build();
    // Each layer has its own filter, so that `RUST_LOG` removes no spans from the traces.
    let spans = tracing_opentelemetry::layer().with_tracer(provider.tracer("shop")).with_filter(LevelFilter::INFO);
    let filter = EnvFilter::builder().with_default_directive(log_level.into()).from_env_lossy();
    let logs = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_filter(filter);
    tracing_subscriber::registry().with(spans).with(logs).try_init()?;
    Ok(provider)
}
