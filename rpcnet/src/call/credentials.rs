//! The evidence from which a server's hook determines the user of a caller.

use std::{net::SocketAddr, sync::Arc};

use bytes::Bytes;

use super::{PeerIdentity, debug_fields};

/// The name of the header and of the metadata that carry a token.
pub(crate) const AUTHORIZATION: &str = "authorization";

/// The facts that a listener or gateway has about a caller: see
/// [`ServerBuilder::authenticate`](crate::ServerBuilder::authenticate).
///
/// # When the hook runs
///
/// Where the caller has an address, a verified certificate or a Unix user, the hook sees them. In addition:
///
/// | the hook runs | the hook also sees |
/// |---|---|
/// | once for each connection, including connections that the server opens | the cookies, headers and query of a WebSocket |
/// | for each call with the metadata `authorization`, as from `SendBearerToken` | the same cookies, headers and query, and the token |
/// | for each request of a gateway on `server.channel()` | the request's cookies, headers and query |
/// | for each other call on `server.channel()`, unless that channel has `with_user` | nothing |
///
/// A gateway in another process passes on only the token. If you turn on gRPC reflection in that gateway, the gateway
/// answers reflection requests without asking the server.
///
/// # When the hook finds no user
///
/// - Public methods run without a user. Health checks are always public. Reflection is public only if you pass
///   `rpcnet.Reflection` to [`public`](crate::ServerBuilder::public).
/// - An error other than `unauthenticated` and `permission_denied`, a panic, or exceeding `with_handshake_timeout`
///   counts as an outage. If the hook ran for a call, a protected method fails as `Overloaded`. If the hook ran for a
///   connection, the connection is closed.
/// - If the hook refuses a connection, calls with a valid token of their own still run. Their connection cannot reserve
///   [slots](crate::ServerBuilder::slots), so these calls queue on the server instead of in the client.
///
/// # Cookies and other sites
///
/// A browser also sends your cookies with the requests of other sites, so the server refuses requests from origins
/// that are not allowed. The hook sees no cookies for the origin `null`. A link on another site causes a `GET` without
/// an origin. The hook sees the cookies of a `GET` without an origin only if the browser marks the request as your own
/// (`Sec-Fetch-Site`).
pub struct Credentials {
    pub(crate) peer_addr: Option<SocketAddr>,
    pub(crate) identity: Option<PeerIdentity>,
    pub(crate) request: Option<Arc<HttpRequest>>,
    /// The call's metadata of this name.
    pub(crate) authorization: Option<Bytes>,
}

debug_fields!(Credentials { peer_addr, identity });

impl Credentials {
    /// Returns the value of the first cookie with this name, without decoding it.
    ///
    /// A request that a foreign page may have caused has no cookies.
    pub fn cookie(&self, name: &str) -> Option<&str> {
        find_cookie(self.request.as_ref()?.lines("cookie"), name)
    }

    /// Returns the bearer token in the call's metadata `authorization`, or else in the header of that name.
    pub fn bearer_token(&self) -> Option<&str> {
        let value = self.authorization.as_deref().or_else(|| self.request.as_ref()?.lines(AUTHORIZATION).next());
        bearer_token(value?).filter(|token| !token.is_empty())
    }

    /// Returns the first header with this name in the request of a WebSocket or a gateway, if it is UTF-8.
    pub fn header(&self, name: &str) -> Option<&str> {
        str::from_utf8(self.request.as_ref()?.lines(name).next()?).ok()
    }

    /// Returns the query of that request, without `?` and without decoding it.
    pub fn query(&self) -> Option<&str> {
        self.request.as_ref()?.query.as_deref()
    }

    /// Returns the verified names of a certificate or a Unix peer, as in
    /// [`Context::peer_identity`](crate::Context::peer_identity).
    pub fn peer_identity(&self) -> Option<&PeerIdentity> {
        self.identity.as_ref()
    }

    /// Returns the caller's address, as in [`Context::peer_addr`](crate::Context::peer_addr).
    pub fn peer_addr(&self) -> Option<SocketAddr> {
        self.peer_addr
    }
}

/// The head of an HTTP request whose `Origin`, if it has one, is allowed.
#[doc(hidden)]
pub struct HttpRequest {
    headers: Vec<(String, Vec<u8>)>,
    query: Option<String>,
}

debug_fields!(HttpRequest {});

impl HttpRequest {
    /// Copies a head. Leaves out the credentials that a browser adds by itself, if a foreign page may be the cause.
    ///
    /// `can_be_link` tells whether a link or an image can cause the request. Browsers send no `Origin` for these.
    pub fn new<'a>(
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        query: Option<&str>,
        can_be_link: bool,
    ) -> Arc<Self> {
        let headers = headers.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value.to_vec())).collect();
        let mut request = Self { headers, query: query.map(str::to_owned) };
        if request.may_be_foreign(can_be_link) {
            request.headers.retain(|(name, value)| match name.as_str() {
                "cookie" => false,
                AUTHORIZATION => bearer_token(value).is_some(),
                _ => true,
            });
        }
        Arc::new(request)
    }

    fn may_be_foreign(&self, can_be_link: bool) -> bool {
        match (self.lines("origin").next(), self.lines("sec-fetch-site").next()) {
            // Any page gets this origin in a sandboxed frame.
            (Some(origin), _) => origin.eq_ignore_ascii_case(b"null"),
            (None, Some(site)) => !matches!(site, b"same-origin" | b"none"),
            (None, None) => can_be_link,
        }
    }

    fn lines<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a [u8]> {
        self.headers.iter().filter(move |(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| &**value)
    }
}

/// Returns the first cookie with this name in the lines of the header `Cookie`, if it is UTF-8.
pub(crate) fn find_cookie<'a>(lines: impl Iterator<Item = &'a [u8]>, name: &str) -> Option<&'a str> {
    let mut cookies = lines.flat_map(|line| line.split(|byte| *byte == b';'));
    let value = cookies.find_map(|cookie| cookie.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="))?;
    str::from_utf8(value).ok()
}

/// Returns the text after the word `Bearer` in any case, and at least one space.
pub(crate) fn bearer_token(authorization: &[u8]) -> Option<&str> {
    let (scheme, token) = str::from_utf8(authorization).ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("Bearer").then(|| token.trim_start_matches(' '))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(headers: &[(&str, &str)], can_be_link: bool) -> Credentials {
        let request =
            HttpRequest::new(headers.iter().map(|(name, value)| (*name, value.as_bytes())), None, can_be_link);
        Credentials { peer_addr: None, identity: None, request: Some(request), authorization: None }
    }

    #[test]
    fn requests_of_foreign_pages_lose_the_credentials_that_browsers_add() {
        for (header, can_be_link, is_own) in [
            (("origin", "https://allowed.example"), true, true),
            (("origin", "null"), false, false),
            (("sec-fetch-site", "same-origin"), true, true),
            (("sec-fetch-site", "none"), true, true),
            (("sec-fetch-site", "same-site"), true, false),
            (("sec-fetch-site", "cross-site"), false, false),
            (("accept", "*/*"), true, false),
            (("accept", "*/*"), false, true),
        ] {
            let seen = credentials(&[header, ("Cookie", "a=1; b=2"), ("authorization", "Basic YTpi")], can_be_link);
            assert_eq!(seen.cookie("b"), is_own.then_some("2"), "{header:?}");
            assert_eq!(seen.header("Authorization").is_some(), is_own, "{header:?}");
            assert_eq!(credentials(&[header, ("authorization", "bearer  t")], can_be_link).bearer_token(), Some("t"));
        }
    }
}
