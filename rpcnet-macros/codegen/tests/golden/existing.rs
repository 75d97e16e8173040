//! Generated from `existing.in.rs`.

#[async_trait]
pub trait Users: Accounts {
    async fn find(&self, names: &[&str]) -> anyhow::Result<User>;
    async fn purge(&self) -> Result<(), StoreError>;
}
#[doc(hidden)]
#[must_use]
pub const fn Users() -> ::rpcnet::__private::ServiceTrait<UsersMethods> {
    ::rpcnet::__private::ServiceTrait::NEW
}
::rpcnet::__private::alias! {
    __mark_of_Users_d8d347a8, __alias_of_Users, #[doc =
    " An alias of [`Users`], the trait that servers implement."]
    #[allow(clippy::pub_use)] pub use Users as UsersHandler;
}
::rpcnet::__private::methods! {
    #[doc = " The descriptors of the methods of [`Users`]."] pub struct UsersMethods;
    const NAME : & str = "Users"; const DOCUMENTATION : & str = ""; enum __Users { find =
    "", } const IS_IMPLEMENTED : bool = ::rpcnet::__private::remote_implements!(Users);
}
impl UsersMethods {
    /// The descriptor of `Users.find`.
    pub const find: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Users.find",
        &["names"],
    );
}
::rpcnet::__private::probes! {
    const __is_replaced_Users__find : bool = IS_OPAQUE:: < anyhow::Result < User > >;
}
impl ::rpcnet::__private::Signature for __Users::find {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &UsersMethods::find;
    type Types = ::rpcnet::__private::Checked<
        (
            (::rpcnet::__private::Vec<::rpcnet::__private::String>,),
            ::rpcnet::__private::Sent<anyhow::Result<User>, __is_replaced_Users__find>,
        ),
        {
            <::rpcnet::__private::Vec<
                ::rpcnet::__private::String,
            > as ::rpcnet::__private::Wire>::FITS
                && <<::rpcnet::__private::Sent<
                    anyhow::Result<User>,
                    __is_replaced_Users__find,
                > as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<::rpcnet::__private::Sent<
                    anyhow::Result<User>,
                    __is_replaced_Users__find,
                > as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::client_that_needs_Remote_for_supertraits! {
    #![allow(clippy::pub_use)] #[doc = " A client of [`Users`](super::Users)."] pub use
    __UsersClient::UsersClient;
}
::rpcnet::__private::connect! {
    impl __UsersClient::UsersClient {}
}
impl<C: ::rpcnet::__private::Channel> __UsersClient::UsersClient<C> {
    /// Calls `Users.find`.
    #[inline]
    pub fn find<'a>(
        &self,
        names: &'a [&'a str],
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::CallResult<
            __Users::__Sent<anyhow::Result<User>, __is_replaced_Users__find>,
        >,
    > + ::rpcnet::__private::Send + use<'a, C> {
        self.caller.unary_with::<__Users::find, _, _>((names,))
    }
}
#[doc(hidden)]
impl<C: ::rpcnet::__private::Channel> ::rpcnet::__private::Calls
for __UsersClient::UsersClient<C> {
    type Channel = C;
    fn caller(this: &Self) -> ::rpcnet::__private::Caller<C> {
        ::rpcnet::__private::Clone::clone(&this.caller)
    }
}
#[async_trait]
impl<C: ::rpcnet::__private::Channel> Users for __UsersClient::UsersClient<C>
where
    Self: Accounts,
    for<'optional> ::rpcnet::__private::Conversion<
        <::rpcnet::__private::Sent<
            anyhow::Result<User>,
            __is_replaced_Users__find,
        > as ::rpcnet::__private::MethodResult>::Ok,
        <::rpcnet::__private::Sent<
            anyhow::Result<User>,
            __is_replaced_Users__find,
        > as ::rpcnet::__private::MethodResult>::Error,
        anyhow::Result<User>,
        ::rpcnet::__private::Detected<__is_replaced_Users__find>,
    >: ::rpcnet::__private::Available,
    for<'optional> ::rpcnet::__private::Conversion<
        ::rpcnet::__private::NoError,
        StoreError,
        ::rpcnet::__private::Result<::rpcnet::__private::NoError, StoreError>,
        ::rpcnet::__private::Detected<false>,
    >: ::rpcnet::__private::Available,
{
    async fn find(&self, names: &[&str]) -> anyhow::Result<User> {
        let result = self.caller.unary_with::<__Users::find, _, _>((names,)).await;
        <::rpcnet::__private::Conversion<
            <::rpcnet::__private::Sent<
                anyhow::Result<User>,
                __is_replaced_Users__find,
            > as ::rpcnet::__private::MethodResult>::Ok,
            <::rpcnet::__private::Sent<
                anyhow::Result<User>,
                __is_replaced_Users__find,
            > as ::rpcnet::__private::MethodResult>::Error,
            anyhow::Result<User>,
            ::rpcnet::__private::Detected<__is_replaced_Users__find>,
        > as ::rpcnet::__private::Available>::GET
            .value(result)
    }
    async fn purge(&self) -> Result<(), StoreError> {
        #[cfg(clippy)] ::core::future::ready(()).await;
        ::rpcnet::__private::Result::Err(
            <::rpcnet::__private::Conversion<
                ::rpcnet::__private::NoError,
                StoreError,
                ::rpcnet::__private::Result<::rpcnet::__private::NoError, StoreError>,
                ::rpcnet::__private::Detected<false>,
            > as ::rpcnet::__private::Available>::GET
                .skipped("Users.purge"),
        )
    }
}
#[async_trait]
impl<C: ::rpcnet::__private::Calls> Users for ::rpcnet::__private::Remote<C>
where
    Self: Accounts,
    for<'optional> ::rpcnet::__private::Conversion<
        <::rpcnet::__private::Sent<
            anyhow::Result<User>,
            __is_replaced_Users__find,
        > as ::rpcnet::__private::MethodResult>::Ok,
        <::rpcnet::__private::Sent<
            anyhow::Result<User>,
            __is_replaced_Users__find,
        > as ::rpcnet::__private::MethodResult>::Error,
        anyhow::Result<User>,
        ::rpcnet::__private::Detected<__is_replaced_Users__find>,
    >: ::rpcnet::__private::Available,
    for<'optional> ::rpcnet::__private::Conversion<
        ::rpcnet::__private::NoError,
        StoreError,
        ::rpcnet::__private::Result<::rpcnet::__private::NoError, StoreError>,
        ::rpcnet::__private::Detected<false>,
    >: ::rpcnet::__private::Available,
{
    async fn find(&self, names: &[&str]) -> anyhow::Result<User> {
        let result = ::rpcnet::__private::Calls::caller(&self.0)
            .unary_with::<__Users::find, _, _>((names,))
            .await;
        <::rpcnet::__private::Conversion<
            <::rpcnet::__private::Sent<
                anyhow::Result<User>,
                __is_replaced_Users__find,
            > as ::rpcnet::__private::MethodResult>::Ok,
            <::rpcnet::__private::Sent<
                anyhow::Result<User>,
                __is_replaced_Users__find,
            > as ::rpcnet::__private::MethodResult>::Error,
            anyhow::Result<User>,
            ::rpcnet::__private::Detected<__is_replaced_Users__find>,
        > as ::rpcnet::__private::Available>::GET
            .value(result)
    }
    async fn purge(&self) -> Result<(), StoreError> {
        #[cfg(clippy)] ::core::future::ready(()).await;
        ::rpcnet::__private::Result::Err(
            <::rpcnet::__private::Conversion<
                ::rpcnet::__private::NoError,
                StoreError,
                ::rpcnet::__private::Result<::rpcnet::__private::NoError, StoreError>,
                ::rpcnet::__private::Detected<false>,
            > as ::rpcnet::__private::Available>::GET
                .skipped("Users.purge"),
        )
    }
}
::rpcnet::__private::server! {
    #![allow(clippy::pub_use)] #[doc =
    " The service [`Users`](super::Users). Add it to a server, or call [`serve`](Self::serve) to run it alone."]
    pub use __UsersServer::UsersServer; type Methods = UsersMethods; enum __Users < H :
    Users > where H : ? Sized + ::rpcnet::__private::Shared { find = unary, } mod
    supertraits { const ALLOW : & [& str] = & []; use Accounts; mod __Accounts; }
}
#[doc(hidden)]
impl<
    H: Users + ::rpcnet::__private::Shared + ?::rpcnet::__private::Sized,
> ::rpcnet::__private::Serve<H> for UsersMethods {
    fn server(
        handler: ::rpcnet::__private::Arc<H>,
    ) -> impl ::rpcnet::__private::Service {
        __UsersServer::UsersServer::from_arc(handler)
    }
}
impl<
    'a,
    H: Users + ::rpcnet::__private::Shared + ?::rpcnet::__private::Sized,
> __UsersServer::__Call<'a, H> {
    fn find(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        call.unary::<
                __Users::find,
                _,
                _,
                _,
            >(move |(names,)| ::rpcnet::__private::replace(
            async move {
                let names = ::rpcnet::__private::borrowed::each::<
                    ::rpcnet::__private::Vec<_>,
                    _,
                    _,
                >(&names, |part0| ::rpcnet::__private::borrowed::lend::<str>(part0));
                let names = ::rpcnet::__private::borrowed::lend::<[&'_ str]>(&names);
                <H as Users>::find(handler, names).await
            },
            <::rpcnet::__private::Detected<
                __is_replaced_Users__find,
            > as ::rpcnet::__private::Replace<_, _>>::replace,
        ))
    }
}
