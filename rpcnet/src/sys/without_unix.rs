//! Replaces `unix` on systems on which tokio has no Unix sockets.

use std::{io, path::Path};

use socket2::Socket;
use tokio::io::Empty;

pub(crate) fn listen(_: &Path, _: Option<u32>, _: Option<Socket>) -> io::Result<Socket> {
    unsupported()
}

pub(crate) fn is_bound_to(_: &Socket, _: &Path) -> bool {
    false
}

pub(crate) async fn connect(_: &Path) -> io::Result<Empty> {
    unsupported()
}

pub(crate) fn register(_: Socket) -> io::Result<Empty> {
    unsupported()
}

pub(crate) struct Listener;

impl Listener {
    pub(crate) fn new(_: Socket) -> io::Result<Self> {
        unsupported()
    }

    pub(crate) async fn accept(&self) -> io::Result<(Socket, (u32, u32, Option<u32>))> {
        unsupported()
    }
}

fn unsupported<T>() -> io::Result<T> {
    let message = "Unix sockets are not supported on this system; use TCP, or a named pipe with `Target::from_streams`";
    Err(io::Error::new(io::ErrorKind::Unsupported, message))
}
