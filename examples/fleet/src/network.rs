//! Stand-ins for a load balancer, and for a web server on an agent's machine.

use std::{io, net::SocketAddr};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

/// Lets the system choose a port on loopback.
pub const ANY_PORT: &str = "127.0.0.1:0";

/// Starts a TCP balancer, which passes each connection to the first replica that accepts it.
pub async fn start_balancer(replicas: [SocketAddr; 2]) -> io::Result<SocketAddr> {
    serve(move |mut client| async move {
        let mut replica = TcpStream::connect(replicas.as_slice()).await?;
        client.set_nodelay(true)?;
        replica.set_nodelay(true)?;
        copy_bidirectional(&mut client, &mut replica).await.map(drop)
    })
    .await
}

/// Starts a web server. It responds when the client has closed its direction of the connection.
pub async fn start_web_server() -> io::Result<SocketAddr> {
    serve(|mut client| async move {
        client.read_to_end(&mut Vec::new()).await?;
        client.write_all(b"HTTP/1.0 200 OK\r\n\r\nall is well").await
    })
    .await
}

/// Sends an HTTP request, and returns the response.
pub async fn get(server: SocketAddr) -> io::Result<String> {
    let mut socket = TcpStream::connect(server).await?;
    socket.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    socket.shutdown().await?;
    let mut response = String::new();
    socket.read_to_string(&mut response).await?;
    Ok(response)
}

async fn serve<F>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> io::Result<SocketAddr>
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let listener = TcpListener::bind(ANY_PORT).await?;
    let addr = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(handle(socket));
        }
    });
    Ok(addr)
}
