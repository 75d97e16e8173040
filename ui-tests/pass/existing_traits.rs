//! The code for clients that implement their traits needs no prelude, and has no warnings.
#![no_implicit_prelude]
#![deny(warnings)]

use ::std::{boxed::Box, error::Error, option::Option, path::Path, result::Result};

pub type Outcome<T> = Result<T, Box<dyn Error + ::std::marker::Send + ::std::marker::Sync>>;

#[::rpcnet::service(implement, blocking)]
pub trait Reader {
    async fn read(&self, result: &Path, part0: Option<&[&str]>, pairs: &[(&str, u8)]) -> Outcome<u8>;
    async fn list(&self, error: &str) -> Outcome<::futures::stream::BoxStream<'static, Outcome<u8>>>;
    #[deprecated]
    async fn into(&self, items: &str) -> Outcome<()>;
    #[cfg(false)]
    async fn absent(&self) -> Absent;
    #[rpc(skip)]
    #[expect(async_fn_in_trait)]
    async fn fill<T>(&self, buffer: &mut [T]) -> Result<T, ::rpcnet::HandlerError>;
}

macro_rules! writer {
    ($argument:ty, $output:ty) => {
        #[::rpcnet::service(implement)]
        pub trait Writer: Reader {
            async fn write(&self, data: $argument) -> $output;
        }
    };
}

writer!(&[u8], Outcome<()>);

pub fn remote(client: WriterClient) -> impl Writer {
    ::rpcnet::channels::Remote(client)
}

pub fn in_a_function(channel: ::rpcnet::Client) {
    #[::rpcnet::service(implement)]
    trait Parent {
        async fn ping(&self) -> Outcome<()>;
    }

    #[::rpcnet::service(implement)]
    trait Child: Parent {}

    let _server = ChildServer::new(::rpcnet::channels::Remote(channel));
}

/// The client cannot implement this trait, so the program does.
#[::rpcnet::service(implement)]
pub trait Own {
    const LIMIT: u8;
    type Handle: ::std::default::Default;

    async fn count(&self) -> u8;
    async fn watch(&self) -> Outcome<impl ::futures::Stream<Item = u8>>;
    fn handle(&self) -> Self::Handle;
}

impl Own for OwnClient {
    const LIMIT: u8 = 1;
    type Handle = ();

    async fn count(&self) -> u8 {
        Self::count(self).await.unwrap_or(0)
    }

    async fn watch(&self) -> Outcome<impl ::futures::Stream<Item = u8>> {
        Result::Ok(::futures::stream::empty())
    }

    fn handle(&self) {}
}

/// Nothing uses the client as the implementation, so the defaults need no option.
#[::rpcnet::service(implement)]
pub trait Defaults {
    const LIMIT: u8 = 1;
    #[rpc(on_client = 2)]
    const BATCH: u8;

    #[rpc(on_client = self.count().await.unwrap_or(0))]
    async fn count(&self) -> u8;
    fn r#type(&self) {}
    #[cfg(true)]
    fn present(&self) {}
    #[cfg(false)]
    fn absent(&self) {}
}
