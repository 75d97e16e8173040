//! The encoding and the size of messages.

use std::net::SocketAddr;

use bytes::Bytes;
use futures::TryStreamExt;
use rpcnet::{prelude::*, stream};

use super::{connect, error_of_kind};
use crate::{
    Outcome,
    case::{Case, cases, equal},
    samples::{pattern, samples},
};

pub(super) const CASES: &[Case<SocketAddr>] = cases![
    request_values,
    response_values,
    large_request,
    large_response,
    large_stream_items,
    request_too_large,
    response_too_large,
];

/// Sizes just below and above the 64 KiB that fit on a lane, and one of many fragments.
const SIZES: [u32; 3] = [65_000, 66_000, 3 << 20];

/// More than the 4 MiB that both peers accept.
const TOO_LARGE: u32 = 5 << 20;

async fn request_values(server: SocketAddr) -> Outcome {
    Ok(connect(server).await?.check_samples(samples()).await?)
}

async fn response_values(server: SocketAddr) -> Outcome {
    equal(connect(server).await?.samples().await?, samples())
}

async fn large_request(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    for size in SIZES {
        equal(client.upload(pattern(size)).await?, u64::from(size))?;
    }
    Ok(())
}

async fn large_response(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    for size in SIZES {
        equal(client.download(size).await?, pattern(size))?;
    }
    Ok(())
}

async fn large_stream_items(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let received: Vec<Bytes> = client.echo(stream::iter(SIZES.map(pattern))).await?.try_collect().await?;
    equal(received, SIZES.map(pattern))
}

async fn request_too_large(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let error = error_of_kind(client.upload(pattern(TOO_LARGE)).await, ErrorKind::MessageTooLarge)?;
    equal(error.executed(), Executed::No)?;
    equal(client.add(2, 3).await?, 5)
}

async fn response_too_large(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let error = error_of_kind(client.download(TOO_LARGE).await, ErrorKind::MessageTooLarge)?;
    equal(error.executed(), Executed::Yes)?;
    equal(client.add(2, 3).await?, 5)
}
