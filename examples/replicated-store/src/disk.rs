//! The durable storage of a node, in redb.

use std::{io, path::Path, sync::Arc};

use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, backends::InMemoryBackend};
use serde::{Serialize, de::DeserializeOwned};

/// The log's entries by their index.
pub(crate) const ENTRIES: TableDefinition<u64, &[u8]> = TableDefinition::new("entries");
/// Single values by their name.
const RECORDS: TableDefinition<&str, &[u8]> = TableDefinition::new("records");

/// The two databases of a node. Each has one writer at a time, and a vote must not wait for a snapshot.
#[derive(Clone)]
pub struct Disks {
    pub(crate) log: Disk,
    pub(crate) snapshots: Disk,
}

impl Disks {
    pub fn open(folder: &Path) -> anyhow::Result<Self> {
        let open = |name| Disk::new(Database::create(folder.join(name))?);
        Ok(Self { log: open("log.redb")?, snapshots: open("snapshots.redb")? })
    }

    /// Creates disks whose content lasts as long as one of their clones.
    pub fn in_memory() -> anyhow::Result<Self> {
        let create = || Disk::new(Database::builder().create_with_backend(InMemoryBackend::new())?);
        Ok(Self { log: create()?, snapshots: create()? })
    }
}

#[derive(Clone)]
pub(crate) struct Disk(Arc<Database>);

impl Disk {
    fn new(database: Database) -> anyhow::Result<Self> {
        let transaction = database.begin_write()?;
        transaction.open_table(ENTRIES)?;
        transaction.open_table(RECORDS)?;
        transaction.commit()?;
        Ok(Self(Arc::new(database)))
    }

    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&redb::ReadTransaction) -> anyhow::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let database = Arc::clone(&self.0);
        blocking(move || read(&database.begin_read()?)).await
    }

    /// Returns when the change is durable.
    pub(crate) async fn write(
        &self,
        change: impl FnOnce(&redb::WriteTransaction) -> anyhow::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let database = Arc::clone(&self.0);
        blocking(move || {
            let transaction = database.begin_write()?;
            change(&transaction)?;
            Ok(transaction.commit()?)
        })
        .await
    }

    pub(crate) async fn get<T: DeserializeOwned + Send + 'static>(&self, name: &'static str) -> io::Result<Option<T>> {
        self.read(move |transaction| match transaction.open_table(RECORDS)?.get(name)? {
            Some(record) => Ok(Some(rmp_serde::from_slice(record.value())?)),
            None => Ok(None),
        })
        .await
    }

    pub(crate) async fn put(&self, name: &'static str, value: impl Serialize + Send + 'static) -> io::Result<()> {
        self.write(move |transaction| put_record(transaction, name, &value)).await
    }
}

pub(crate) fn put_record(
    transaction: &redb::WriteTransaction,
    name: &str,
    value: &impl Serialize,
) -> anyhow::Result<()> {
    transaction.open_table(RECORDS)?.insert(name, rmp_serde::to_vec_named(value)?.as_slice())?;
    Ok(())
}

/// Runs `work` outside of tokio's worker threads, which must stay free for heartbeats.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?.map_err(io::Error::other)
}
