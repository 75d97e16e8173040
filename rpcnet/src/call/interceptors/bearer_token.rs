//! Authentication by bearer tokens.

use std::fmt;

use subtle::ConstantTimeEq;

use super::{Call, Interceptor, Next, Success};
use crate::{
    Metadata, RpcError,
    call::{
        credentials::{AUTHORIZATION, bearer_token},
        debug_fields,
    },
};

/// Sends a bearer token with each call of a client, as the metadata `authorization`.
///
/// The token reaches only the called server: it is not propagated to servers that the handler calls.
#[derive(Clone)]
pub struct SendBearerToken {
    metadata: Metadata,
}

impl SendBearerToken {
    /// Creates an interceptor that sends `token`.
    ///
    /// # Errors
    ///
    /// Returns [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the token is too long for
    /// [`Metadata`].
    pub fn new(token: impl fmt::Display) -> Result<Self, RpcError> {
        let mut metadata = Metadata::new();
        metadata.insert(AUTHORIZATION, format!("{SCHEME} {token}"))?;
        Ok(Self { metadata })
    }
}

impl Interceptor for SendBearerToken {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let metadata = call.metadata_mut();
        if metadata.is_empty() {
            // Cloning the whole metadata is cheaper than inserting an entry, because it does not allocate memory.
            metadata.clone_from(&self.metadata);
        } else if let Some(value) = self.metadata.get(AUTHORIZATION) {
            metadata.insert(AUTHORIZATION, value.clone())?;
        }
        next.run(call).await
    }
}

debug_fields!(SendBearerToken {});

/// Refuses calls without a valid bearer token with [`ErrorKind::Unauthenticated`](crate::ErrorKind::Unauthenticated).
///
/// The metadata `authorization` contains the word `Bearer` in any case, at least one space, and the token.
///
/// Add this interceptor with [`Service::with_interceptor`](crate::Service::with_interceptor). With
/// `ServerBuilder::interceptor`, health checks would need the token as well.
///
/// ```
/// use rpcnet::{RpcError, interceptors::{Call, RequireBearerToken}};
///
/// let auth = RequireBearerToken::one_of(["secret", "previous-secret"]);
///
/// # fn verify(token: &str) -> Option<String> { None }
/// // Passes the name of the user to the handler.
/// let auth = RequireBearerToken::new(|call: &mut Call, token: &str| {
///     let user = verify(token).ok_or_else(|| RpcError::unauthenticated("the token is invalid or expired"))?;
///     call.metadata_mut().insert("user", user)
/// });
/// ```
#[derive(Clone)]
pub struct RequireBearerToken<F> {
    verify: F,
}

impl RequireBearerToken<()> {
    /// Creates an interceptor that accepts any of `tokens`. They are compared in constant time, and empty ones are
    /// ignored.
    pub fn one_of(
        tokens: impl IntoIterator<Item = impl Into<String>>,
    ) -> RequireBearerToken<impl Fn(&mut Call, &str) -> Result<(), RpcError> + Send + Sync + 'static> {
        let tokens: Vec<String> =
            tokens.into_iter().map(Into::into).filter(|token: &String| !token.is_empty()).collect();
        RequireBearerToken::new(move |_: &mut Call, token: &str| {
            let is_equal = |known: &String| bool::from(known.as_bytes().ct_eq(token.as_bytes()));
            // The token is compared with all known tokens, so that the duration does not reveal which one matches.
            match tokens.iter().filter(|known| is_equal(known)).count() {
                0 => Err(RpcError::unauthenticated("the bearer token is not valid")),
                _ => Ok(()),
            }
        })
    }
}

impl<F> RequireBearerToken<F>
where
    F: Fn(&mut Call, &str) -> Result<(), RpcError> + Send + Sync + 'static,
{
    /// Accepts a call if `verify` returns `Ok` for its token. `verify` can also change the metadata that the handler
    /// receives.
    ///
    /// To verify tokens asynchronously, for example with another server, implement [`Interceptor`].
    pub fn new(verify: F) -> Self {
        Self { verify }
    }
}

impl<F> Interceptor for RequireBearerToken<F>
where
    F: Fn(&mut Call, &str) -> Result<(), RpcError> + Send + Sync + 'static,
{
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        // The value is cloned, because `verify` may change the metadata.
        let authorization = call.metadata().get(AUTHORIZATION).cloned().unwrap_or_default();
        let token =
            bearer_token(&authorization).ok_or_else(|| RpcError::unauthenticated("the call has no bearer token"))?;
        (self.verify)(call, token)?;
        next.run(call).await
    }
}

debug_fields!(RequireBearerToken<F> {});

const SCHEME: &str = "Bearer";
