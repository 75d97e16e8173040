//! Forwards TCP connections, and breaks them on request.

use std::{future::pending, io, net::SocketAddr};

use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
};

#[derive(Clone, Copy, Default)]
pub(crate) enum Fault {
    /// Closes the sockets.
    #[default]
    Cut,
    /// Keeps the sockets open, and forwards nothing.
    Freeze,
}

#[derive(Clone, Default)]
pub(crate) struct Relay(watch::Sender<Fault>);

impl Relay {
    /// Returns an address whose connections are forwarded to `server`.
    pub(crate) async fn listen(&self, server: SocketAddr) -> io::Result<SocketAddr> {
        let (listener, faults) = (TcpListener::bind("127.0.0.1:0").await?, self.0.clone());
        let address = listener.local_addr()?;
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, server, faults.subscribe()));
            }
        });
        Ok(address)
    }

    /// Breaks the open connections. Later ones work.
    pub(crate) fn inject(&self, fault: Fault) {
        self.0.send_replace(fault);
    }
}

async fn forward(mut client: TcpStream, server: SocketAddr, mut faults: watch::Receiver<Fault>) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    tokio::select! {
        biased;
        _ = faults.changed() => {}
        copied = tokio::io::copy_bidirectional(&mut client, &mut server) => return copied.map(drop),
    }
    let fault = *faults.borrow();
    match fault {
        Fault::Cut => Ok(()),
        Fault::Freeze => pending().await,
    }
}
