//! Keeps the notes and the login sessions in a file, in place of a database.

use std::{collections::HashMap, fs, io, path::PathBuf};

use board_api::Note;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Data {
    /// The id of each note is its position.
    pub notes: Vec<Note>,
    /// The name of the user of each login session.
    pub sessions: HashMap<String, String>,
}

pub struct Store {
    file: PathBuf,
    data: watch::Sender<Data>,
}

impl Store {
    pub fn open(file: PathBuf) -> io::Result<Self> {
        let data = if file.exists() { serde_json::from_slice(&fs::read(&file)?)? } else { Data::default() };
        Ok(Self { file, data: watch::Sender::new(data) })
    }

    pub fn watch(&self) -> watch::Receiver<Data> {
        self.data.subscribe()
    }

    /// Applies a change, unless it cannot be saved.
    pub fn change<T>(&self, change: impl FnOnce(&mut Data) -> T) -> io::Result<T> {
        let mut result = Err(io::ErrorKind::Other.into());
        self.data.send_if_modified(|data| {
            let mut changed = data.clone();
            let output = change(&mut changed);
            result = self.save(&changed).map(|()| output);
            if result.is_ok() {
                *data = changed;
            }
            result.is_ok()
        });
        result
    }

    fn save(&self, data: &Data) -> io::Result<()> {
        let next = self.file.with_extension("next");
        fs::write(&next, serde_json::to_vec(data)?)?;
        fs::rename(next, &self.file)
    }
}
