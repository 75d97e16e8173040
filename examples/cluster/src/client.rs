//! The client: reads two streams of tokens, and checks that no token is lost or duplicated.

use std::error::Error;

use rpcnet::{PlainResponseStream, prelude::*};
use rpcnet_cluster::ClusterClient;
use tracing::{info, warn};

use crate::{
    direct::Assigned,
    service::{DirectorClient, InferenceClient, Token},
    settings::Settings,
};

/// Reads tokens directly from an assigned worker, and through the director.
pub(crate) async fn run(settings: &Settings) -> Result<(), Box<dyn Error>> {
    info!("📡 Starting Client - connecting to director at {}", settings.director_addr);
    for way in &settings.client_streams {
        let (addr, config) = (&*settings.director_addr, ClientConfig::development().with_wait_for_ready(true).build()?);
        match way.as_str() {
            "direct" => {
                let director = DirectorClient::connect(addr, config.clone()).await?;
                info!("✅ connected to director");
                let worker = InferenceClient::new(ClusterClient::new(Assigned(director), config).channel(""));
                let tokens = worker.generate(1, TOKENS).await?;
                info!("🌊 stream opened successfully, starting to consume responses");
                read(way, tokens).await?;
            }
            "relayed" => {
                let tokens = InferenceClient::connect(addr, config).await?.generate(1, TOKENS).await?;
                info!("🌊 stream through the director opened");
                read(way, tokens).await?;
            }
            other => return Err(format!("CLIENT_STREAMS has `{other}`: use `direct` or `relayed`").into()),
        }
    }
    Ok(())
}

async fn read(way: &str, mut tokens: PlainResponseStream<Token>) -> Result<(), Box<dyn Error>> {
    let (mut total, mut resumptions) = (0, 0);
    while let Some(token) = tokens.next().await {
        let Token { sequence, text, worker } = token?;
        if std::mem::replace(&mut resumptions, tokens.resumptions()) != resumptions {
            warn!("⚠️ the stream was interrupted - resuming at token {sequence}");
        }
        total += 1;
        info!("📦 received token (sequence={sequence}, text=\"{text}\", total={total}) {way} from {worker}");
        if (sequence, &*text) != (total, &*format!("token-{total}")) {
            return Err(format!("token {total} is missing").into());
        }
    }
    if total != TOKENS {
        return Err(format!("the stream ended after {total} of {TOKENS} tokens").into());
    }
    info!("🏁 all {total} tokens received {way}, each once");
    Ok(())
}

const TOKENS: u64 = 80;
