//! Generated from `plain.in.rs`.

pub trait Lamp: ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    fn toggle(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<Output = ()> {
        async move {
            if let ::rpcnet::__private::Option::Some(output) = ::rpcnet::__private::Option::<
                (),
            >::None {
                return output;
            }
        }
    }
    fn level(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<Output = Level>;
    fn watch(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = impl Stream<Item = u8> + ::rpcnet::__private::Send,
    >;
}
::rpcnet::__private::alias! {
    __mark_of_Lamp_d8e23dca, __alias_of_Lamp, #[doc =
    " An alias of [`Lamp`], the trait that servers implement."] #[allow(clippy::pub_use)]
    pub use Lamp as LampHandler;
}
::rpcnet::__private::methods! {
    #[doc = " The descriptors of the methods of [`Lamp`]."] pub struct LampMethods; const
    NAME : & str = "Lamp"; const DOCUMENTATION : & str = ""; enum __Lamp { toggle = "",
    level = "", watch = "", }
}
impl LampMethods {
    /// The descriptor of `Lamp.toggle`.
    pub const toggle: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Lamp.toggle",
        &[],
    );
    /// The descriptor of `Lamp.level`.
    pub const level: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Lamp.level",
        &[],
    );
    /// The descriptor of `Lamp.watch`.
    pub const watch: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "Lamp.watch",
            &[],
        )
        .server_streaming();
}
::rpcnet::__private::classify! {
    type __Lamp__level = Classify < Level, __is_result_Lamp__level >;
}
impl ::rpcnet::__private::Signature for __Lamp::toggle {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &LampMethods::toggle;
    type Types = ::rpcnet::__private::Checked<
        ((), ::rpcnet::__private::Plain<()>),
        {
            <() as ::rpcnet::__private::Wire>::FITS
                && <::rpcnet::__private::NoError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
impl ::rpcnet::__private::Signature for __Lamp::level {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &LampMethods::level;
    type Types = ::rpcnet::__private::Checked<
        ((), __Lamp__level),
        {
            <<<__Lamp__level as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__Lamp__level as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
impl ::rpcnet::__private::Signature for __Lamp::watch {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &LampMethods::watch;
    type Types = ::rpcnet::__private::Checked<
        ((), ::rpcnet::__private::Plain<u8>),
        {
            <u8 as ::rpcnet::__private::Wire>::FITS
                && <::rpcnet::__private::NoError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::client_without_the_option_implement! {
    #![allow(clippy::pub_use)] #[doc = " A client of [`Lamp`](super::Lamp)."] pub use
    __LampClient::LampClient;
}
::rpcnet::__private::connect! {
    impl __LampClient::LampClient {}
}
impl<C: ::rpcnet::__private::Channel> __LampClient::LampClient<C> {
    /// Calls `Lamp.toggle`.
    #[inline]
    pub fn toggle(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<(), ::rpcnet::__private::RpcError>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__Lamp::toggle, _>(());
        ::rpcnet::__private::received::value::<::rpcnet::__private::Plain<()>, _>(call)
    }
    /// Calls `Lamp.level`.
    #[inline]
    pub fn level(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = __Lamp::__Value<Level, __is_result_Lamp__level>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__Lamp::level, _>(());
        ::rpcnet::__private::received::value::<__Lamp__level, _>(call)
    }
    /// Calls `Lamp.watch`.
    #[inline]
    pub fn watch(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            ::rpcnet::__private::PlainResponseStream<u8>,
            ::rpcnet::__private::RpcError,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.server_streaming::<__Lamp::watch, _>(());
        ::rpcnet::__private::received::stream::<::rpcnet::__private::Plain<u8>, _>(call)
    }
}
::rpcnet::__private::server! {
    #![allow(clippy::pub_use)] #[doc =
    " The service [`Lamp`](super::Lamp). Add it to a server, or call [`serve`](Self::serve) to run it alone."]
    pub use __LampServer::LampServer; type Methods = LampMethods; enum __Lamp < H : Lamp
    > { toggle = unary, level = unary, watch = server_streaming, }
}
impl<'a, H: Lamp> __LampServer::__Call<'a, H> {
    fn toggle(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |()| <H as Lamp>::toggle(handler);
        call.unary::<__Lamp::toggle, _, _, _>(handle)
    }
    fn level(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |()| <H as Lamp>::level(handler);
        call.unary::<__Lamp::level, _, _, _>(handle)
    }
    fn watch(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |()| ::rpcnet::__private::FutureExt::map(
            <H as Lamp>::watch(handler),
            ::rpcnet::__private::Result::Ok,
        );
        call.server_streaming::<__Lamp::watch, _, _, _, _>(handle)
    }
}
