//! The handler.

use std::sync::Arc;

use board_api::{Board, NOTE_LENGTH_MAX, Note, PostError};
use rpcnet::{prelude::*, stream};

use crate::store::Store;

pub struct MyBoard {
    pub store: Arc<Store>,
}

impl Board for MyBoard {
    async fn post(&self, text: String) -> Result<Note, PostError> {
        match text.trim().chars().count() {
            0 => return Err(PostError::Empty),
            1..=NOTE_LENGTH_MAX => {}
            length => return Err(PostError::TooLong { excess: length - NOTE_LENGTH_MAX }),
        }
        let author = Context::current().and_then(|call| Some(call.user_id()?.to_owned())).unwrap_or_default();
        let saved = self.store.change(|data| {
            let note = Note { id: data.notes.len() as u64, author, text: text.trim().to_owned() };
            data.notes.push(note.clone());
            note
        });
        saved.map_err(|_| PostError::NotSaved)
    }

    async fn post_all(&self, mut texts: Streaming<String>) -> Result<u32, PostError> {
        let mut count = 0;
        while let Some(text) = texts.next().await {
            self.post(text.map_err(|_| PostError::Interrupted)?).await?;
            count += 1;
        }
        Ok(count)
    }

    async fn follow(&self, after: Option<u64>) -> impl Stream<Item = Note> {
        let first = after.map_or(0, |id| (id as usize).saturating_add(1));
        stream::unfold((self.store.watch(), first), async |(mut data, next)| {
            let note = data.wait_for(|data| data.notes.len() > next).await.ok()?.notes[next].clone();
            Some((note, (data, next + 1)))
        })
    }

    async fn count_matches(&self, drafts: Streaming<String>) -> impl Stream<Item = u32> {
        let data = self.store.watch();
        let count = move |draft: String| data.borrow().notes.iter().filter(|note| note.text.contains(&draft)).count();
        drafts.filter_map(async |draft| draft.ok()).map(move |draft| count(draft) as u32)
    }
}
