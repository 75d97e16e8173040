//! Connects openraft with rpcnet.

use bytes::Bytes;
use openraft::{
    EmptyNode, RaftNetworkFactory, RaftNetworkV2, Snapshot,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::RPCOption,
    raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult, VoteRequest, VoteResponse},
    type_config::alias::{SnapshotMetaOf, SnapshotOf, VoteOf},
};
use rpcnet::{HandlerError, prelude::*, stream};
use rpcnet_cluster::{ClusterChannel, ClusterClient};

use crate::{Raft, Types, settings::ELECTION_TIMEOUT_MAX};

const CHUNK_BYTES: usize = 16 * 1024;

type Outcome<T> = Result<T, HandlerError>;

/// The calls between the nodes.
#[rpcnet::service(allow("node-1", "node-2", "node-3"))]
pub trait Peer {
    #[rpc(idempotent)]
    async fn append(&self, request: AppendEntriesRequest<Types>) -> Outcome<StreamAppendResult<Types>>;

    async fn request_vote(&self, request: VoteRequest<Types>) -> Outcome<VoteResponse<Types>>;

    async fn install(&self, head: SnapshotHead, chunks: Streaming<Bytes>) -> Outcome<SnapshotResponse<Types>>;
}

type SnapshotHead = (VoteOf<Types>, SnapshotMetaOf<Types>);

impl Peer for Raft {
    async fn append(&self, request: AppendEntriesRequest<Types>) -> Outcome<StreamAppendResult<Types>> {
        Ok(self.append_entries(request).await?.map_err(Into::into))
    }

    async fn request_vote(&self, request: VoteRequest<Types>) -> Outcome<VoteResponse<Types>> {
        Ok(self.vote(request).await?)
    }

    async fn install(&self, head: SnapshotHead, mut chunks: Streaming<Bytes>) -> Outcome<SnapshotResponse<Types>> {
        let (vote, meta) = head;
        let mut data = Vec::new();
        while let Some(chunk) = chunks.next().await {
            data.extend_from_slice(&chunk?);
        }
        Ok(self.install_full_snapshot(vote, Snapshot { meta, snapshot: data.into() }).await?)
    }
}

/// Two connections to each node, so that heartbeats and votes do not wait behind entries and snapshots.
pub(crate) struct Network {
    pub(crate) control: ClusterClient,
    pub(crate) bulk: ClusterClient,
}

pub(crate) struct Link {
    control: PeerClient<ClusterChannel>,
    bulk: PeerClient<ClusterChannel>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, node: String, _: &EmptyNode) -> Link {
        let control = PeerClient::new(self.control.channel_to(&node)).with_timeout(ELECTION_TIMEOUT_MAX);
        let bulk = PeerClient::new(self.bulk.channel_to(&node));
        Link { control, bulk }
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let response = match request.entries.is_empty() {
            true => self.control.append(request).await,
            false => self.bulk.append(request).await,
        };
        Ok(response.map_err(unreachable)?.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Ok(self.control.request_vote(request).await.map_err(unreachable)?)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        Snapshot { meta, snapshot }: SnapshotOf<Types, Bytes>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let chunks: Vec<_> = snapshot.chunks(CHUNK_BYTES).map(|chunk| snapshot.slice_ref(chunk)).collect();
        tokio::select! {
            response = self.bulk.install((vote, meta), stream::iter(chunks)) => Ok(response.map_err(unreachable)?),
            closed = cancel => Err(closed.into()),
        }
    }
}

fn unreachable(error: CallError<HandlerError>) -> Unreachable<Types> {
    Unreachable::new(&error)
}
