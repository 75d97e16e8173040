//! The calling half's end of the control stream.

use std::{future::pending, sync::Arc};

use bytes::BytesMut;
use futures::future::OptionFuture;
use tokio::sync::SetOnce;

use super::{Shared, admission::Pools, lane::Lane};
use crate::{
    Carrier, RpcError,
    call::Link,
    carrier::{FrameReceiver, SendStream},
    wire::{Frame, FrameKind, GoAway, Grant, Outlooks, ProtocolError, Unused, read_bytes},
};

/// Sends credit and demands for slots until `dropped` is set, and then ends the stream. Returns only if it fails.
pub(super) async fn write(
    mut control: SendStream,
    shared: Arc<Shared>,
    pools: Option<Arc<Pools>>,
    dropped: Arc<SetOnce<()>>,
) -> Result<(), RpcError> {
    loop {
        tokio::select! {
            () = shared.credit.grants.due() => {}
            Some(()) = OptionFuture::from(pools.as_deref().map(Pools::due)) => {}
            () = dropped.wait() => break,
        }
        let mut out = BytesMut::new();
        shared.credit.grants.put_due(&mut out);
        if let Some(pools) = &pools {
            pools.put_due(&mut out);
        }
        if !out.is_empty() {
            control.send(out.freeze()).await?;
        }
    }
    control.finish()?;
    pending().await
}

/// Reads the stream until the connection ends.
pub(super) async fn read(frames: &mut FrameReceiver, shared: &Shared, pools: Option<&Pools>) -> RpcError {
    loop {
        let frame = frames.next().await.and_then(|frame| Ok(frame.ok_or(ProtocolError::Truncated)?));
        if let Err(error) = frame.and_then(|frame| apply(&frame, shared, pools)) {
            return error;
        }
    }
}

fn apply(Frame { kind, payload }: &Frame, shared: &Shared, pools: Option<&Pools>) -> Result<(), RpcError> {
    let pools = || pools.ok_or_else(|| kind.unexpected());
    match kind {
        FrameKind::Pong => {}
        FrameKind::GoAway => {
            let GoAway { time_left_ms } = GoAway::read(payload)?;
            tracing::debug!(time_left_ms, "the server is shutting down");
            shared.permits.close();
        }
        // A byte stream that the application has given may be the only one that it has.
        FrameKind::Leave if Link::carrier(&*shared.carrier) == Carrier::Stream => {}
        FrameKind::Leave => _ = shared.health.dismissed.set(()),
        FrameKind::Credit => shared.credit.grants.on_grant(Grant::read(payload)?),
        FrameKind::Unused => shared.credit.grants.on_unused(Unused::read(payload)?),
        FrameKind::Allowance => shared.credit.grants.set_allowance(read_bytes(*kind, payload)?),
        FrameKind::Offer => pools()?.on_offer(payload)?,
        FrameKind::Outlook => {
            shared.health.set_outlooks(Outlooks::read(payload)?);
            shared.lanes.iter().for_each(Lane::wake_callers);
        }
        FrameKind::Lookup => pools()?.lookups.on_answer(payload)?,
        _ => return Err(kind.unexpected()),
    }
    Ok(())
}
