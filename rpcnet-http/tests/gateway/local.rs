//! A gateway on the channel of a server in the same process.

use super::*;

#[rpcnet::service]
trait Mirror {
    async fn address(&self) -> Result<String, String>;
}

struct MyMirror;

impl Mirror for MyMirror {
    async fn address(&self) -> Result<String, String> {
        Ok(Context::current().and_then(|context| context.peer_addr()).ok_or("no address")?.to_string())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_server_sees_the_http_client_and_drains_the_gateway() -> TestResult {
    let server =
        Server::builder(ServerConfig::development().build()?).interceptor(RequireBearerToken::one_of(["secret"]));
    let server = server.service(MirrorServer::new(MyMirror)).start().await?;
    let gateway = Gateway::builder(server.channel()).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let status = async |line| parse(&send(gateway.local_addr(), line, "").await?).map(|(status, _)| status);
    assert_eq!(status("POST /Mirror.address").await?, 401);
    assert_eq!(status("GET /readyz").await?, 200);
    server.add_readiness_check("cache", || Err("cold".into()));
    assert_eq!(status("GET /readyz").await?, 503);

    let mut connection = TcpStream::connect(gateway.local_addr()).await?;
    let own = format!("\"{}\"", connection.local_addr()?);
    let request = "POST /Mirror.address HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer secret\r\n\r\n";
    connection.write_all(request.as_bytes()).await?;
    read_until(&mut connection, &own).await?;
    assert_eq!(server.shutdown(Duration::from_secs(60)).await, rpcnet::ShutdownOutcome::Complete);
    assert_eq!(timeout(Duration::from_secs(20), connection.read(&mut [0])).await??, 0);
    Ok(())
}
