//! The forms of `impl` blocks.

use std::{collections::BTreeMap, fmt::Debug, path::Path, sync::Arc};

use futures::{Stream, stream};
use rpcnet::HandlerError;

type Outcome<T> = Result<T, HandlerError>;

/// A dependency that stays on the server.
pub trait Table {
    /// Returns the number of rows.
    fn rows(&self) -> impl Future<Output = u64> + Send;
}

#[derive(Debug)]
pub struct Shelf<T, const N: usize>(T);

/// A generic block.
#[rpcnet::service(blocking)]
impl<T, const N: usize> Shelf<T, N>
where
    T: Table,
{
    pub const CAPACITY: usize = { N + 1 };

    pub async fn open(table: T) -> Self {
        Self(table)
    }

    pub async fn count(&self) -> Outcome<u64> {
        Ok(self.0.rows().await)
    }

    pub async fn patterns(&self, mut a: u8, (b, c): (u8, u8), _: bool, #[allow(unused)] d: [u8; 2]) -> Outcome<u8> {
        a += b;
        Ok(a + c)
    }

    pub async fn conversions<S, P: AsRef<Path> + Debug>(
        &self,
        name: S,
        path: P,
        tags: impl IntoIterator<Item = u8> + Send,
    ) -> Outcome<String>
    where
        S: Into<String>,
    {
        Ok(format!("{}{path:?}{}", name.into(), tags.into_iter().count()))
    }

    pub async fn nested<S: AsRef<str>, U: AsRef<str> + ?Sized + Sync>(
        &self,
        all: Vec<S>,
        one: &U,
        more: impl IntoIterator<Item = impl Into<String>>,
    ) -> Outcome<usize> {
        Ok(all.len() + one.as_ref().len() + more.into_iter().count())
    }

    pub async fn lifetimes<'a>(&'a self, keys: &'a [&'a str]) -> Outcome<BTreeMap<String, u8>> {
        Ok(keys.iter().map(|key| ((*key).to_owned(), 0)).collect())
    }

    pub fn later(self: &Self) -> impl Future<Output = Outcome<()>> + Send {
        async { Ok(()) }
    }

    #[rpc(lazy)]
    pub fn at_once(&self) -> impl Future<Output = Outcome<()>> + Send {
        std::future::ready(Ok(()))
    }

    pub async fn watch(&self) -> impl Stream<Item = Outcome<u8>> {
        stream::empty()
    }

    pub async fn list(&self, prefix: &str) -> Outcome<impl Stream<Item = Outcome<String>> + use<T, N>> {
        Ok(stream::iter([Ok(prefix.to_owned())]))
    }

    #[deprecated]
    pub async fn r#type(&self) -> Outcome<()> {
        Ok(())
    }

    #[cfg(false)]
    pub async fn absent(&self) -> Absent {}

    #[rpc(skip)]
    pub async fn table(&self) -> &T {
        &self.0
    }

    pub async fn replace(&mut self, table: T) {
        self.0 = table;
    }

    pub async fn spawn(self: Arc<Self>) {}
}

#[derive(Clone, Debug)]
pub struct Holder(Arc<dyn ShelfApi>);

pub fn holders<T: Table + Send + Sync + 'static>(shelf: Shelf<T, 2>, client: ShelfClient) -> [Holder; 2] {
    [Holder(Arc::new(shelf)), Holder(Arc::new(client))]
}

pub fn blocking(client: &ShelfBlockingClient) -> bool {
    client.count().is_ok()
}

#[derive(Debug)]
pub struct View<'a>(&'a u8);

#[rpcnet::service]
impl<'a> View<'a> {
    pub fn new(value: &'a u8) -> Self {
        Self(value)
    }

    pub async fn value(&self, a: u8) -> Outcome<u8> {
        Ok(*self.0 + a)
    }
}

#[derive(Debug)]
pub struct Keys;

#[rpcnet::service]
impl Keys {
    const LENGTH: usize = 2;

    pub async fn next(&self, key: [u8; Self::LENGTH]) -> Outcome<[u8; Self::LENGTH]> {
        Ok(key)
    }
}

#[deny(private_interfaces, private_bounds)]
mod private {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Row;

    struct Store;

    #[rpcnet::service]
    impl Store {
        pub async fn row(&self) -> super::Outcome<Row> {
            Ok(Row)
        }
    }

    #[rpcnet::service(api = "Audit", name = "Audit", visibility = "pub(crate)")]
    impl Store {
        pub(crate) async fn log(&self) -> super::Outcome<()> {
            Ok(())
        }
    }

    fn audit(client: AuditClient) -> impl Audit {
        client
    }
}

macro_rules! with_method {
    ($name:ident, $method:item) => {
        #[derive(Debug)]
        pub struct $name;

        #[rpcnet::service]
        impl $name {
            $method
        }
    };
}

with_method!(
    Bell,
    #[rpc(idempotent)]
    pub async fn ring(&self, times: u8) -> Outcome<u8> {
        Ok(times)
    }
);
