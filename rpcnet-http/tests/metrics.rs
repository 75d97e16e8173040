//! The metrics of the gateway. The recorder is global, so these tests have their own process.

use std::{error::Error, fs, path::Path, time::Duration};

use metrics_exporter_prometheus::PrometheusBuilder;
use rpcnet::{Client, ClientConfig, Server, ServerConfig, prelude::*, stream};
use rpcnet_http::{Gateway, metrics::METRICS};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    task::yield_now,
    time::Instant,
};

#[rpcnet::service]
trait Numbers {
    async fn fail(&self) -> Result<impl Stream<Item = Result<u8, ()>>, ()>;
    async fn wait(&self) -> Result<impl Stream<Item = Result<u8, ()>>, ()>;
}

struct MyNumbers;

impl Numbers for MyNumbers {
    async fn fail(&self) -> Result<impl Stream<Item = Result<u8, ()>>, ()> {
        Ok(stream::iter([Ok(1), Err(())]))
    }

    async fn wait(&self) -> Result<impl Stream<Item = Result<u8, ()>>, ()> {
        Ok(stream::pending())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_requests_streams_and_connections() -> Result<(), Box<dyn Error>> {
    const ONE_CONNECTION: &str = "rpcnet_gateway_connections 1";
    let recorder = PrometheusBuilder::new().build_recorder();
    let exporter = recorder.handle();
    metrics::set_global_recorder(recorder)?;
    let server = Server::builder(ServerConfig::development().build()?).service(NumbersServer::new(MyNumbers));
    let server = server.reflection().start().await?;
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let gateway = Gateway::builder(client).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let post = async |path: &str| {
        let mut connection = TcpStream::connect(gateway.local_addr()).await?;
        connection.write_all(format!("POST /{path} HTTP/1.0\r\n\r\n").as_bytes()).await.map(|()| connection)
    };
    for path in ["Numbers.fail", "unknown"] {
        post(path).await?.read_to_end(&mut Vec::new()).await?;
    }
    let mut open = post("Numbers.wait").await?;
    open.read_exact(&mut [0; 12]).await?;
    // A client sees the end of its connection before the gateway stops counting it.
    let deadline = Instant::now() + Duration::from_secs(60);
    while !exporter.render().lines().any(|line| line == ONE_CONNECTION) && Instant::now() < deadline {
        yield_now().await;
    }
    let text = exporter.render();
    for line in [
        r#"rpcnet_gateway_request_duration_count{rpc_method="Numbers.fail",http_response_status_code="200"} 1"#,
        r#"rpcnet_gateway_request_duration_count{http_response_status_code="404"} 1"#,
        r#"rpcnet_gateway_stream_ends{rpc_status_code="APPLICATION"} 1"#,
        "rpcnet_gateway_streams 1",
        ONE_CONNECTION,
    ] {
        assert!(text.lines().any(|exported| exported == line), "{line}: {text}");
    }
    Ok(())
}

#[test]
fn documentation_lists_all_metrics() -> Result<(), Box<dyn Error>> {
    let document = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../book/src/metrics.md"))?;
    for metric in METRICS {
        let (name, exported, labels) = (metric.name(), metric.prometheus_name(), metric.labels());
        let labels = labels.iter().map(|label| format!("`{label}`")).collect::<Vec<_>>().join(", ");
        let row = format!("| `{name}` | `{exported}` | {} | {labels} | {} |", metric.kind(), metric.description());
        assert!(document.contains(&row), "book/src/metrics.md lacks {row}");
    }
    Ok(())
}
