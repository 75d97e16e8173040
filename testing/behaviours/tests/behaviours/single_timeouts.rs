//! A timeout that the user has set also holds behind a director, while a model loads.

use std::time::Duration;

use futures::{Stream, stream};
use rpcnet::{ClientConfig, Context, ErrorKind, InProcess, JsonClient, RpcError, Server, Service, Streaming};
use rpcnet_http::Gateway;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, sleep},
};

use crate::{columns::Start, settings};

const MINUTE: Duration = Duration::from_secs(60);

#[rpcnet::service]
trait Loading {
    async fn download(&self, minutes: u32) -> Result<impl Stream<Item = Result<u8, String>>, String>;
    async fn upload(&self, minutes: u32, parts: Streaming<u8>) -> Result<(), String>;
    async fn minutes_left(&self) -> Result<u64, String>;
    /// Returns the minutes that it may take.
    #[rpc(timeout = "24h")]
    async fn train(&self) -> Result<u64, String>;
}

struct Model;

impl Loading for Model {
    async fn download(&self, minutes: u32) -> Result<impl Stream<Item = Result<u8, String>>, String> {
        sleep(minutes * MINUTE).await;
        Ok(stream::empty())
    }

    async fn upload(&self, minutes: u32, _: Streaming<u8>) -> Result<(), String> {
        sleep(minutes * MINUTE).await;
        Ok(())
    }

    async fn minutes_left(&self) -> Result<u64, String> {
        let left = Context::current().and_then(|call| call.time_left()).ok_or("no deadline")?;
        Ok(left.as_secs().div_ceil(MINUTE.as_secs()))
    }

    async fn train(&self) -> Result<u64, String> {
        self.minutes_left().await
    }
}

#[tokio::test(start_paused = true)]
async fn forwarded_stream_waits_as_long_as_its_caller() {
    let director = InProcess::new(LoadingServer::forward(InProcess::new(LoadingServer::new(Model))));
    let client = JsonClient::new(director).with_default_timeout(2 * MINUTE);
    let in_time = r#"{"minutes": 1}"#;
    client.server_streaming("Loading.download", in_time).await.map(drop).expect("a stream");
    client.client_streaming("Loading.upload", in_time, stream::empty::<String>()).await.expect("a response");

    let start = Instant::now();
    let late = client.server_streaming("Loading.download", r#"{"minutes": 3}"#).await.map(drop).expect_err("too late");
    assert_eq!(late.rpc_error().map(RpcError::kind), Some(ErrorKind::DeadlineExceeded));
    assert_eq!(start.elapsed().as_secs(), 120);
}

async fn serve(config: rpcnet::ServerConfigBuilder, service: impl Service) -> Server {
    Server::builder(config.build().expect("valid settings")).service(service).start().await.expect("a server")
}

#[tokio::test]
async fn http_call_has_the_timeout_of_its_gateway_or_its_director() {
    let worker = serve(rpcnet::ServerConfig::development(), LoadingServer::new(Model)).await;
    let config = ClientConfig::development().with_timeout(5 * MINUTE).build().expect("valid settings");
    let channel = rpcnet::Client::connect(worker.local_addr(), config).await.expect("a connection");
    let director = serve(settings::server(Start::Task), LoadingServer::forward(channel)).await;
    let builder = || Gateway::builder(director.channel()).with_bind_addr(([127, 0, 0, 1], 0));
    for (gateway, minutes) in [(builder(), "5"), (builder().with_default_timeout(9 * MINUTE), "9")] {
        let gateway = gateway.start().await.expect("a gateway");
        let mut socket = TcpStream::connect(gateway.local_addr()).await.expect("a connection");
        let request = "POST /Loading.minutes_left HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
        socket.write_all(request.as_bytes()).await.expect("an open socket");
        let mut response = String::new();
        socket.read_to_string(&mut response).await.expect("a response");
        assert_eq!(response.lines().last(), Some(minutes), "{response}");
    }
}

#[tokio::test]
async fn timeout_in_the_trait_holds_unless_the_server_has_set_a_cap() {
    let connect = async |server: &Server| {
        let config = ClientConfig::development().build().expect("valid settings");
        rpcnet::Client::connect(server.local_addr(), config).await.expect("a connection")
    };
    let default = rpcnet::ServerConfig::development;
    for (config, minutes, other_minutes) in
        [(default(), 1440, 60), (default().with_max_unary_timeout(90 * MINUTE), 90, 90)]
    {
        let worker = serve(config, LoadingServer::new(Model)).await;
        let director = serve(default(), LoadingServer::forward(connect(&worker).await)).await;
        let direct = LoadingClient::new(connect(&worker).await);
        assert_eq!(direct.train().await.expect("a response"), minutes);
        assert_eq!(LoadingClient::new(worker.channel()).train().await.expect("a response"), minutes);
        assert_eq!(LoadingClient::new(connect(&director).await).train().await.expect("a response"), minutes);
        // A caller cannot raise the cap.
        assert_eq!(direct.with_timeout(3000 * MINUTE).minutes_left().await.expect("a response"), other_minutes);
        assert_eq!(direct.with_timeout(3000 * MINUTE).train().await.expect("a response"), minutes);
    }
}
