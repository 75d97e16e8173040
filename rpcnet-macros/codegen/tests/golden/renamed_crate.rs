//! Generated from `renamed_crate.in.rs`.

trait Ping: crate::vendored::network::__private::Send + crate::vendored::network::__private::Sync + 'static {
    fn ping(
        &self,
    ) -> impl crate::vendored::network::__private::Send + crate::vendored::network::__private::Future<
        Output = Result<(), String>,
    >;
}
/// An alias of [`Ping`], the trait that servers implement.
use Ping as PingHandler;
crate::vendored::network::__private::methods! {
    #[doc = " The descriptors of the methods of [`Ping`]."] struct PingMethods; const
    NAME : & str = "Ping"; const DOCUMENTATION : & str = ""; enum __Ping { ping = "", }
}
impl PingMethods {
    /// The descriptor of `Ping.ping`.
    const ping: crate::vendored::network::__private::Method = crate::vendored::network::__private::Method::new(
        "Ping.ping",
        &[],
    );
}
impl crate::vendored::network::__private::Signature for __Ping::ping {
    const DESCRIPTOR: &'static crate::vendored::network::__private::Method = &PingMethods::ping;
    type Types = crate::vendored::network::__private::Checked<
        ((), Result<(), String>),
        {
            <() as crate::vendored::network::__private::Wire>::FITS
                && <String as crate::vendored::network::__private::advice::ApplicationError>::FITS
        },
    >;
}
crate::vendored::network::__private::client_without_the_option_implement! {
    #[doc = " A client of [`Ping`](super::Ping)."] use __PingClient::PingClient;
}
crate::vendored::network::__private::connect! {
    impl __PingClient::PingClient {}
}
impl<C: crate::vendored::network::__private::Channel> __PingClient::PingClient<C> {
    /// Calls `Ping.ping`.
    #[inline]
    fn ping(
        &self,
    ) -> impl crate::vendored::network::__private::Future<
        Output = crate::vendored::network::__private::Result<
            (),
            crate::vendored::network::__private::CallError<String>,
        >,
    > + crate::vendored::network::__private::Send + use<C> {
        self.caller.unary::<__Ping::ping, _>(())
    }
}
crate::vendored::network::__private::server! {
    #[doc =
    " The service [`Ping`](super::Ping). Add it to a server, or call [`serve`](Self::serve) to run it alone."]
    use __PingServer::PingServer; type Methods = PingMethods; enum __Ping < H : Ping > {
    ping = unary, }
}
impl<'a, H: Ping> __PingServer::__Call<'a, H> {
    fn ping(
        Self(handler, call): Self,
    ) -> impl crate::vendored::network::__private::Serving + 'a {
        let handle = move |()| <H as Ping>::ping(handler);
        call.unary::<__Ping::ping, _, _, _>(handle)
    }
}
