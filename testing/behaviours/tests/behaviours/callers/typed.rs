//! Calls with the generated client.

use futures::{FutureExt, Stream, TryStreamExt, future::BoxFuture};
use rpcnet::{CallError, CapturedMetadata, Channel, ClassifiedError, RpcError};

use super::{Caller, Ending, Failure, Request, fields};
use crate::service::{Fault, Lowercase, Method, Note, WordsClient};

impl<C: Channel> Caller for WordsClient<C> {
    fn call(&self, request: Request) -> BoxFuture<'static, Ending> {
        let captured = CapturedMetadata::new();
        let mut client = self.with_metadata(request.metadata.clone()).with_response_metadata(&captured);
        if let Some(timeout) = request.timeout {
            client = client.with_timeout(timeout);
        }
        async move {
            let failure = call(client, &request).await.err();
            Ending { failure, headers: fields(captured.get().iter()), trailers: fields(captured.at_end().iter()) }
        }
        .boxed()
    }
}

async fn call(client: WordsClient<impl Channel>, request: &Request) -> Result<(), Failure> {
    let words = request.words.clone();
    match request.method {
        Method::Unary => request.receive(client.unary(words).await?),
        Method::Download => receive_all(request, client.download(words).await?).await?,
        Method::Resumable => receive_all(request, client.resumable(words, 0).await?).await?,
        Method::Upload => request.receive(client.upload(request.notes()).await?),
        Method::Chat => receive_all(request, client.chat(request.notes()).await?).await?,
        Method::Brief => request.receive(client.brief(words).await?),
        Method::Persistent => request.receive(client.persistent(words).await?),
        Method::Allowed => request.receive(client.allowed(words).await?),
        Method::Forbidden => request.receive(client.forbidden(words).await?),
        Method::Secrets => receive_all(request, client.secrets(words).await?).await?,
        Method::Validated => request.receive(client.validated(words.into_iter().map(Lowercase).collect()).await?),
        Method::Plain => request.receive(client.plain(words).await?),
        Method::Series => receive_all(request, client.series(words).await?.err_into()).await?,
        Method::Careless => match client.careless(words).await {
            Ok(note) => request.receive(note),
            Err(CallError::Application(error)) => return Err(Failure::Application(error.to_string(), error.class())),
            Err(CallError::Rpc(error)) => return Err(error.into()),
        },
    }
    Ok(())
}

async fn receive_all(
    request: &Request,
    mut notes: impl Stream<Item = Result<Note, CallError<Fault>>> + Unpin,
) -> Result<(), Failure> {
    while let Some(note) = notes.try_next().await? {
        request.receive(note);
    }
    Ok(())
}

impl From<CallError<Fault>> for Failure {
    fn from(error: CallError<Fault>) -> Self {
        match error {
            CallError::Application(fault) => Self::Application(fault.message.clone(), fault.class()),
            CallError::Rpc(error) => error.into(),
        }
    }
}

impl From<RpcError> for Failure {
    fn from(error: RpcError) -> Self {
        match error.invalid_argument() {
            Some(invalid) => Self::Invalid(invalid.field().to_owned(), invalid.reason().to_owned()),
            None => Self::rpc(error.kind(), error.executed()),
        }
    }
}
