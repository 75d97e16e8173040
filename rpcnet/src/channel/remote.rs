//! One value that implements a service's trait together with its supertraits.

use super::{Caller, Channel};

/// A channel or a generated client, as an implementation of every service whose client implements its trait.
///
/// A generated client implements only its own trait. If that trait has another service as a supertrait, wrap the client
/// in this type. Its timeout and metadata then apply to the methods of both.
///
/// ```
/// use std::sync::Arc;
///
/// use async_trait::async_trait;
/// use rpcnet::channels::Remote;
///
/// #[rpcnet::service]
/// #[async_trait]
/// pub trait ReadTeams: Send + Sync {
///     async fn members(&self) -> anyhow::Result<Vec<String>>;
/// }
///
/// #[rpcnet::service]
/// #[async_trait]
/// pub trait EditTeams: ReadTeams {
///     async fn join(&self, name: &str) -> anyhow::Result<()>;
/// }
///
/// fn remote_teams(client: EditTeamsClient) -> Arc<dyn EditTeams> {
///     Arc::new(Remote(client))
/// }
/// ```
#[derive(Clone, Debug)]
#[allow(clippy::exhaustive_structs)]
pub struct Remote<C>(pub C);

/// A channel, or a generated client with its settings.
#[diagnostic::on_unimplemented(message = "`{Self}` is neither a channel nor the client of a service")]
pub trait Calls: Send + Sync + 'static {
    /// The channel of the calls.
    type Channel: Channel;

    /// Returns the channel with the settings of its calls.
    fn caller(this: &Self) -> Caller<Self::Channel>;
}

#[diagnostic::do_not_recommend]
impl<C: Channel> Calls for C {
    type Channel = C;

    fn caller(this: &C) -> Caller<C> {
        Caller::new(this.clone())
    }
}
