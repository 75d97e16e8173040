//! A service is served and called together with the services among its supertraits.

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use async_trait::async_trait;
use rpcnet::{
    Context, PeerIdentity, RpcError, ServerBuilder, Service,
    channels::Remote,
    interceptors::{Call, RequireBearerToken},
    prelude::*,
};

use self::base::Named as Renamed;

mod base {
    #[rpcnet::service]
    #[async_trait::async_trait]
    pub(super) trait Named: Send + Sync {
        async fn name(&self) -> anyhow::Result<String>;
    }
}

trait Marker {}

impl<T: ?Sized> Marker for T {}

#[rpcnet::service]
#[async_trait]
trait Reader: Renamed + Marker {
    async fn has_long_timeout(&self) -> Result<bool> {
        Ok(Context::current().and_then(|context| context.time_left()) > Some(Duration::from_secs(60)))
    }
}

#[rpcnet::service]
#[async_trait]
trait Writer
where
    Self: base::Named,
{
    async fn write(&self) -> Result<()> {
        Ok(())
    }
}

#[rpcnet::service]
#[async_trait]
trait Both: Reader + Writer {}

#[rpcnet::service(allow = "admin.example")]
#[async_trait]
trait Admin: Reader {}

struct Team(&'static str);

#[async_trait]
impl Renamed for Team {
    async fn name(&self) -> Result<String> {
        Ok(self.0.into())
    }
}

impl Reader for Team {}
impl Writer for Team {}
impl Both for Team {}
impl Admin for Team {}

fn server() -> Result<ServerBuilder> {
    Ok(Server::builder(ServerConfig::development().build()?))
}

async fn refusal(channel: InProcess) -> Option<ErrorKind> {
    Remote(channel).name().await.err()?.downcast_ref().map(RpcError::kind)
}

#[tokio::test(flavor = "multi_thread")]
async fn director_and_worker_serve_all_ancestors() -> Result<()> {
    let team: Arc<dyn Both> = Arc::new(Team("a"));
    let director = server()?.service(BothServer::forward(InProcess::new(BothServer::from_arc(team)))).start().await?;
    let client = BothClient::connect(director.local_addr(), ClientConfig::development().build()?).await?;
    let remote: Arc<dyn Both> = Arc::new(Remote(client.with_timeout(Duration::from_secs(600))));
    assert_eq!(remote.name().await?, "a");
    assert!(remote.has_long_timeout().await?);
    remote.write().await
}

#[tokio::test(flavor = "multi_thread")]
async fn common_supertrait_needs_one_handler_or_a_server_of_its_own() -> Result<()> {
    let team = Arc::new(Team("a"));
    let shared = server()?.service(ReaderServer::from_arc(Arc::clone(&team))).service(WriterServer::from_arc(team));
    let shared = shared.start().await?;
    assert_eq!(Remote(shared.channel()).name().await?, "a");

    let two = || anyhow::Ok(server()?.service(ReaderServer::new(Team("a"))).service(WriterServer::new(Team("b"))));
    let error = two()?.start().await.expect_err("two handlers");
    assert!(error.to_string().contains("add the server of `Named`"), "{error}");
    let explicit = two()?.service(base::NamedServer::new(Team("c"))).start().await?;
    assert_eq!(Remote(explicit.channel()).name().await?, "c");
    Ok(())
}

#[tokio::test]
async fn restrictions_of_a_subtrait_cover_its_ancestors() -> Result<()> {
    let restricted = InProcess::new(AdminServer::new(Team("a")));
    assert_eq!(refusal(restricted.clone()).await, Some(ErrorKind::PermissionDenied));
    assert_eq!(Remote(restricted.with_peer_identity(PeerIdentity::new(["admin.example"]))).name().await?, "a");
    let intercepted =
        BothServer::new(Team("a")).with_interceptor(RequireBearerToken::new(|_: &mut Call, _: &str| Ok(())));
    assert_eq!(refusal(InProcess::new(intercepted)).await, Some(ErrorKind::Unauthenticated));
    Ok(())
}

#[rpcnet::service]
trait Released: Renamed {
    async fn ping(&self) {}
}

impl Released for Team {}

#[tokio::test]
async fn trait_without_async_trait_or_the_option_exposes_no_further_methods() {
    assert_eq!(refusal(InProcess::new(ReleasedServer::new(Team("a")))).await, Some(ErrorKind::UnknownMethod));
}
