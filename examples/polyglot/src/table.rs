//! A stand-in for a database, so that login sessions and messages outlast a restart.

use std::{fs, io, path::PathBuf};

use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    sync::{Mutex, watch},
    task::block_in_place,
};

/// A list of rows in a JSON file.
pub(crate) struct Table<T> {
    file: Mutex<PathBuf>,
    rows: watch::Sender<Vec<T>>,
}

impl<T: Clone + Serialize + DeserializeOwned> Table<T> {
    pub(crate) fn open(file: PathBuf) -> io::Result<Self> {
        let rows = if file.try_exists()? { serde_json::from_slice(&fs::read(&file)?)? } else { Vec::new() };
        Ok(Self { file: Mutex::new(file), rows: watch::Sender::new(rows) })
    }

    pub(crate) fn rows(&self) -> watch::Receiver<Vec<T>> {
        self.rows.subscribe()
    }

    /// Changes the rows. Readers see the change only after it is saved.
    pub(crate) async fn update(&self, change: impl FnOnce(&mut Vec<T>)) -> io::Result<()> {
        let file = self.file.lock().await;
        let mut rows = self.rows.borrow().clone();
        change(&mut rows);
        block_in_place(|| {
            let draft = file.with_extension("new");
            fs::write(&draft, serde_json::to_vec(&rows)?)?;
            fs::rename(draft, &*file)
        })?;
        self.rows.send_replace(rows);
        Ok(())
    }
}
