//! An unencrypted UDP echo, which shows the cost of loopback and tokio.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use tokio::net::UdpSocket;

use super::{Caller, Setup, System};
use crate::message::Message;

/// tokio's UDP sockets, with one call in flight and without retransmission.
pub(crate) struct Udp;

impl System for Udp {
    type Client = UdpClient;

    async fn serve(setup: &Setup) -> Result<SocketAddr> {
        let socket = UdpSocket::bind(setup.local).await?;
        let address = socket.local_addr()?;
        tokio::spawn(async move {
            let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
            loop {
                if let Ok((length, from)) = socket.recv_from(&mut buffer).await
                    && let Err(error) = socket.send_to(&buffer[..length], from).await
                {
                    eprintln!("the UDP server could not respond: {error}");
                }
            }
        });
        Ok(address)
    }

    async fn connect(server: SocketAddr, setup: &Setup) -> Result<UdpClient> {
        let socket = UdpSocket::bind(setup.local).await?;
        socket.connect(server).await?;
        Ok(UdpClient { socket: Arc::new(socket), buffer: vec![0; DATAGRAM_BYTES_MAX] })
    }
}

/// A connected socket.
#[derive(Clone)]
pub(crate) struct UdpClient {
    socket: Arc<UdpSocket>,
    buffer: Vec<u8>,
}

impl Caller for UdpClient {
    async fn echo(&mut self, message: Message) -> Result<Message> {
        let sent = ID_BYTES + message.payload.len();
        ensure!(sent <= self.buffer.len(), "{sent} bytes do not fit into a datagram");
        self.buffer[..ID_BYTES].copy_from_slice(&message.id.to_le_bytes());
        self.buffer[ID_BYTES..sent].copy_from_slice(&message.payload);
        self.socket.send(&self.buffer[..sent]).await?;
        let received = self.socket.recv(&mut self.buffer).await?;
        ensure!(received >= ID_BYTES, "unexpected datagram of {received} bytes");
        let (id, payload) = self.buffer[..received].split_at(ID_BYTES);
        Ok(Message { id: u64::from_le_bytes(id.try_into()?), payload: Bytes::copy_from_slice(payload) })
    }

    async fn compute(&mut self, _: u64) -> Result<()> {
        bail!("CPU-bound handlers are not supported")
    }
}

const ID_BYTES: usize = 8;
const DATAGRAM_BYTES_MAX: usize = 2_048;
