//! Generated from `greeting.in.rs`.

/// Greets.
///
/// Implement the methods as `async fn`.
pub trait Greeting: ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    /// Greets one person.
    fn greet(
        &self,
        request: GreetRequest,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<GreetResponse, GreetingError>,
    >;
}
::rpcnet::__private::alias! {
    __mark_of_Greeting_85247c1, __alias_of_Greeting, #[doc =
    " An alias of [`Greeting`], the trait that servers implement."]
    #[allow(clippy::pub_use)] pub use Greeting as GreetingHandler;
}
::rpcnet::__private::methods! {
    #[doc = " The descriptors of the methods of [`Greeting`]."] pub struct
    GreetingMethods; const NAME : & str = "Greeting"; const DOCUMENTATION : & str =
    "Greets."; enum __Greeting { greet = "Greets one person.", }
}
impl GreetingMethods {
    /// The descriptor of `Greeting.greet`.
    pub const greet: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Greeting.greet",
        &["request"],
    );
}
impl ::rpcnet::__private::Signature for __Greeting::greet {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &GreetingMethods::greet;
    type Types = ::rpcnet::__private::Checked<
        ((GreetRequest,), Result<GreetResponse, GreetingError>),
        {
            <GreetRequest as ::rpcnet::__private::Wire>::FITS
                && <GreetResponse as ::rpcnet::__private::Wire>::FITS
                && <GreetingError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::client_without_the_option_implement! {
    #![allow(clippy::pub_use)] #[doc = " A client of [`Greeting`](super::Greeting)."] pub
    use __GreetingClient::GreetingClient;
}
::rpcnet::__private::connect! {
    impl __GreetingClient::GreetingClient {}
}
impl<C: ::rpcnet::__private::Channel> __GreetingClient::GreetingClient<C> {
    /// Greets one person.
    #[inline]
    pub fn greet(
        &self,
        request: GreetRequest,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            GreetResponse,
            ::rpcnet::__private::CallError<GreetingError>,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        self.caller.unary::<__Greeting::greet, _>((request,))
    }
}
::rpcnet::__private::server! {
    #![allow(clippy::pub_use)] #[doc =
    " The service [`Greeting`](super::Greeting). Add it to a server, or call [`serve`](Self::serve) to run it alone."]
    pub use __GreetingServer::GreetingServer; type Methods = GreetingMethods; enum
    __Greeting < H : Greeting > { greet = unary, }
}
impl<'a, H: Greeting> __GreetingServer::__Call<'a, H> {
    fn greet(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(request,)| <H as Greeting>::greet(handler, request);
        call.unary::<__Greeting::greet, _, _, _>(handle)
    }
}
