//! The text of a recording.
//!
//! A case starts with the line `case NAME ROLE`, where the role is that of the release. Each further line has a sender,
//! the kind and the number of a stream, and consecutive frames in base64.

use std::{fmt, str::FromStr};

use base64::prelude::*;
use bytes::BytesMut;

use crate::{
    Outcome,
    frame::{Event, Frame, StreamName},
};

pub(crate) struct Recording {
    pub(crate) case: String,
    pub(crate) release: Role,
    /// The frames with their senders, in the order of their arrival.
    pub(crate) events: Vec<(Role, Event)>,
}

impl Recording {
    pub(crate) fn parse_all(text: &str) -> Outcome<Vec<Self>> {
        let mut recordings = Vec::<Self>::new();
        for line in text.lines() {
            match (&line.split(' ').collect::<Vec<_>>()[..], recordings.last_mut()) {
                (&["case", case, role], _) => {
                    recordings.push(Self { case: case.into(), release: role.parse()?, events: Vec::new() });
                }
                (&[sender, kind, number, frames], Some(recording)) => {
                    let stream = StreamName { kind: kind.parse()?, number: number.parse()? };
                    let mut bytes = BytesMut::from(&BASE64_STANDARD.decode(frames)?[..]);
                    while !bytes.is_empty() {
                        let frame = Frame::take(&mut bytes).ok_or("truncated frame")?;
                        recording.events.push((sender.parse()?, Event { stream, frame }));
                    }
                }
                _ => return Err(format!("malformed line: {line:.60}").into()),
            }
        }
        if recordings.is_empty() { Err("no case is recorded".into()) } else { Ok(recordings) }
    }
}

impl fmt::Display for Recording {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "case {} {}", self.case, self.release)?;
        for run in self.events.chunk_by(|one, next| (one.0, one.1.stream) == (next.0, next.1.stream)) {
            let (sender, Event { stream, .. }) = &run[0];
            let frames: Vec<u8> = run.iter().flat_map(|(_, event)| &event.frame.0).copied().collect();
            writeln!(f, "{sender} {} {} {}", stream.kind, stream.number, BASE64_STANDARD.encode(frames))?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Client,
    Server,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Client => "client",
            Self::Server => "server",
        })
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "client" => Ok(Self::Client),
            "server" => Ok(Self::Server),
            _ => Err(format!("unknown role `{text}`")),
        }
    }
}
