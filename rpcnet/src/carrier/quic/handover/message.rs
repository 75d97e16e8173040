//! The messages between two processes during a hand-over.

use std::{
    io::{self, IoSlice, IoSliceMut},
    mem::MaybeUninit,
    os::fd::{BorrowedFd, OwnedFd},
};

use rustix::{
    cmsg_space,
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage, SendFlags,
        recvmsg, sendmsg,
    },
};
use tokio::{io::Interest, net::UnixStream};

use crate::carrier::quic::connection_id::Tag;

/// The kinds of messages, in the order in which they are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Message {
    /// The new process requests the port.
    Request = 1,
    /// Passes the Unix socket that successors connect to.
    Listener,
    /// Passes a UDP socket that is bound to the port.
    Port,
    /// Passes the relay for packets whose connection ids start with the tag.
    Route,
    /// All sockets and relays have been sent.
    Complete,
    /// The new process is ready to receive packets from the port.
    Ready,
    /// The old process no longer receives packets from the port, so the new one can start.
    Go,
    /// The new process receives packets from the port.
    Serving,
    /// Passes a socket that listens for byte streams, before `Complete`. The tag starts with its kind.
    Streams,
}

impl Message {
    const ALL: [Self; 9] = [
        Self::Request,
        Self::Listener,
        Self::Port,
        Self::Route,
        Self::Complete,
        Self::Ready,
        Self::Go,
        Self::Serving,
        Self::Streams,
    ];
}

/// Sends a message with an optional tag and an optional file descriptor.
pub(super) async fn send(
    stream: &UnixStream,
    message: Message,
    tag: Option<Tag>,
    file: Option<BorrowedFd<'_>>,
) -> io::Result<()> {
    let Tag([a, b, c, d]) = tag.unwrap_or(Tag([0; 4]));
    let bytes = [VERSION, message as u8, a, b, c, d];
    let sent = stream.async_io(Interest::WRITABLE, || {
        let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
        let mut ancillary = SendAncillaryBuffer::new(&mut space);
        if let Some(file) = &file {
            ancillary.push(SendAncillaryMessage::ScmRights(std::slice::from_ref(file)));
        }
        Ok(sendmsg(stream, &[IoSlice::new(&bytes)], &mut ancillary, SendFlags::NOSIGNAL)?)
    });
    if sent.await? == bytes.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
}

/// Receives the next message.
///
/// # Errors
///
/// Returns `UnexpectedEof` if the other process has closed the stream, and `InvalidData` if it uses another version of
/// the protocol.
pub(super) async fn receive(stream: &UnixStream) -> io::Result<(Message, Tag, Option<OwnedFd>)> {
    let received = stream.async_io(Interest::READABLE, || {
        let mut bytes = [0; 6];
        let mut space = [MaybeUninit::uninit(); cmsg_space!(ScmRights(1))];
        let mut ancillary = RecvAncillaryBuffer::new(&mut space);
        // The system never merges two messages that contain file descriptors.
        let length =
            recvmsg(stream, &mut [IoSliceMut::new(&mut bytes)], &mut ancillary, RecvFlags::CMSG_CLOEXEC)?.bytes;
        let file = ancillary.drain().find_map(|part| match part {
            RecvAncillaryMessage::ScmRights(mut files) => files.next(),
            _ => None,
        });
        Ok((length, bytes, file))
    });
    let (length, [version, message, tag @ ..], file) = received.await?;
    match Message::ALL.into_iter().find(|known| *known as u8 == message) {
        _ if length == 0 => Err(io::ErrorKind::UnexpectedEof.into()),
        Some(message) if length == 6 && version == VERSION => Ok((message, Tag(tag), file)),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "unsupported version of the hand-over protocol")),
    }
}

/// Receives a message and returns its tag. Returns an error if it is not `expected`.
pub(super) async fn expect(stream: &UnixStream, expected: Message) -> io::Result<Tag> {
    match receive(stream).await? {
        (message, tag, _) if message == expected => Ok(tag),
        (message, ..) => {
            Err(io::Error::new(io::ErrorKind::InvalidData, format!("expected {expected:?}, received {message:?}")))
        }
    }
}

/// The version of the messages. It must change if an earlier release could not read them, because the two processes may
/// use different versions of this crate.
const VERSION: u8 = 1;
