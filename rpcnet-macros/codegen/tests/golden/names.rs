//! Generated from `names.in.rs`.

/// A user's types may be called `C` and `H`, and methods and arguments may have the names of keywords.
///
/// Implement the methods as `async fn`.
pub trait r#Match: ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    fn r#type(
        &self,
        r#in: C,
        call: Vec<C_>,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<H, String>,
    >;
}
::rpcnet::__private::alias! {
    __mark_of_Match_3f819129, __alias_of_Match, #[doc =
    " An alias of [`Match`], the trait that servers implement."]
    #[allow(clippy::pub_use)] pub use r#Match as MatchHandler;
}
::rpcnet::__private::methods! {
    #[doc = " The descriptors of the methods of [`Match`]."] pub struct MatchMethods;
    const NAME : & str = "Match"; const DOCUMENTATION : & str =
    "A user's types may be called `C` and `H`, and methods and arguments may have the names of keywords.";
    enum __Match { r#type = "", }
}
impl MatchMethods {
    /// The descriptor of `Match.type`.
    pub const r#type: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Match.type",
        &["in", "call"],
    );
}
impl ::rpcnet::__private::Signature for __Match::r#type {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &MatchMethods::r#type;
    type Types = ::rpcnet::__private::Checked<
        ((C, Vec<C_>), Result<H, String>),
        {
            <C as ::rpcnet::__private::Wire>::FITS
                && <Vec<C_> as ::rpcnet::__private::Wire>::FITS
                && <H as ::rpcnet::__private::Wire>::FITS
                && <String as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::client_without_the_option_implement! {
    #![allow(clippy::pub_use)] #[doc = " A client of [`Match`](super::Match)."] pub use
    __MatchClient::MatchClient;
}
::rpcnet::__private::connect! {
    impl __MatchClient::MatchClient {}
}
impl<C__: ::rpcnet::__private::Channel> __MatchClient::MatchClient<C__> {
    /// Calls `Match.type`.
    #[inline]
    pub fn r#type(
        &self,
        r#in: C,
        call: Vec<C_>,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<H, ::rpcnet::__private::CallError<String>>,
    > + ::rpcnet::__private::Send + use<C__> {
        self.caller.unary::<__Match::r#type, _>((r#in, call))
    }
}
::rpcnet::__private::server! {
    #![allow(clippy::pub_use)] #[doc =
    " The service [`Match`](super::Match). Add it to a server, or call [`serve`](Self::serve) to run it alone."]
    pub use __MatchServer::MatchServer; type Methods = MatchMethods; enum __Match < H_ :
    r#Match > { r#type = unary, }
}
impl<'a, H_: r#Match> __MatchServer::__Call<'a, H_> {
    fn r#type(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(r#in, call)| <H_ as r#Match>::r#type(handler, r#in, call);
        call.unary::<__Match::r#type, _, _, _>(handle)
    }
}
