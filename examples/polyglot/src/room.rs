//! The handlers of the service `Room`.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use futures::future::join_all;
use rpcnet::{HandlerError, ServerMonitor, prelude::*, stream};

use crate::{
    contract::{Message, Person, Room, TabClient},
    login::Session,
    table::Table,
};

const MESSAGE_LENGTH_MAX: usize = 500;

pub(crate) struct MyRoom {
    pub(crate) messages: Table<Message>,
    /// The server, once it has started.
    pub(crate) server: Arc<OnceLock<ServerMonitor>>,
}

impl MyRoom {
    fn server(&self) -> Result<&ServerMonitor, HandlerError> {
        self.server.get().ok_or_else(|| HandlerError::unavailable("The server is starting."))
    }
}

fn caller_name() -> Result<String, HandlerError> {
    let name = Context::current().and_then(|call| Some(call.user::<Session>()?.name.clone()));
    name.ok_or_else(|| HandlerError::denied("Please log in."))
}

impl Room for MyRoom {
    async fn people(&self) -> Result<Vec<Person>, HandlerError> {
        let mut tabs = BTreeMap::<String, u32>::new();
        for session in self.server()?.users::<Session>() {
            *tabs.entry(session.name.clone()).or_default() += 1;
        }
        Ok(tabs.into_iter().map(|(name, tabs)| Person { name, tabs }).collect())
    }

    async fn post(&self, text: String) -> Result<(), HandlerError> {
        if text.trim().is_empty() || text.chars().count() > MESSAGE_LENGTH_MAX {
            return Err(HandlerError::invalid(format!("A message has 1 to {MESSAGE_LENGTH_MAX} characters.")));
        }
        let message = Message { author: caller_name()?, text };
        Ok(self.messages.update(|all| all.push(message)).await?)
    }

    async fn messages(&self, start: u32) -> impl Stream<Item = Message> {
        stream::unfold((self.messages.rows(), start as usize), async |(mut rows, position)| {
            let message = rows.wait_for(|all| all.len() > position).await.ok()?[position].clone();
            Some((message, (rows, position + 1)))
        })
    }

    async fn upload(&self, chunks: Streaming<Bytes>) -> impl Stream<Item = Result<u64, HandlerError>> {
        let mut received = 0;
        chunks.map(move |chunk| {
            received += chunk?.len() as u64;
            Ok(received)
        })
    }

    async fn wave(&self, to: String) -> Result<u32, HandlerError> {
        let text = format!("{} waves at you.", caller_name()?);
        let tabs = self.server()?.peers_of(|session: &Session| session.name == to);
        let calls = tabs.into_iter().map(|tab| TabClient::new(tab.client).notify(text.clone()));
        Ok(join_all(calls).await.iter().map(|result| u32::from(result.is_ok())).sum())
    }
}
