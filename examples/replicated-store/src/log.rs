//! Stores openraft's log and vote.

use std::{io, ops::RangeBounds};

use openraft::{
    LogState, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
    type_config::alias::{EntryOf, LogIdOf, VoteOf},
};
use redb::ReadableTable;

use crate::{
    Types,
    disk::{Disk, ENTRIES, put_record},
};

const VOTE: &str = "vote";
/// The id of the last entry that was removed from the start of the log.
const PURGED: &str = "purged";

#[derive(Clone)]
pub(crate) struct Log(pub(crate) Disk);

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>> {
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        let read = move |transaction: &redb::ReadTransaction| {
            let mut entries = Vec::new();
            for row in transaction.open_table(ENTRIES)?.range(range)? {
                let (_, entry) = row?;
                entries.push(rmp_serde::from_slice(entry.value())?);
            }
            Ok(entries)
        };
        self.0.read(read).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        self.0.get(VOTE).await
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let read_last = |transaction: &redb::ReadTransaction| match transaction.open_table(ENTRIES)?.last()? {
            Some((_, entry)) => Ok(Some(rmp_serde::from_slice::<EntryOf<Types>>(entry.value())?.log_id)),
            None => Ok(None),
        };
        let last = self.0.read(read_last).await?;
        let purged: Option<LogIdOf<Types>> = self.0.get(PURGED).await?;
        Ok(LogState { last_log_id: last.or(purged.clone()), last_purged_log_id: purged })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.0.put(VOTE, vote.clone()).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
    {
        let entries = Vec::from_iter(entries);
        let insert = move |transaction: &redb::WriteTransaction| {
            let mut table = transaction.open_table(ENTRIES)?;
            for entry in entries {
                table.insert(entry.log_id.index, rmp_serde::to_vec_named(&entry)?.as_slice())?;
            }
            Ok(())
        };
        self.0.write(insert).await?;
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let first_removed = last.map_or(0, |last| last.index + 1);
        self.0
            .write(move |transaction| Ok(transaction.open_table(ENTRIES)?.retain_in(first_removed.., |_, _| false)?))
            .await
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let purge = move |transaction: &redb::WriteTransaction| {
            transaction.open_table(ENTRIES)?.retain_in(..=last.index, |_, _| false)?;
            put_record(transaction, PURGED, &last)
        };
        self.0.write(purge).await
    }
}
