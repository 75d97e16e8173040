//! Calls with the generated client.

use futures::{FutureExt, TryStreamExt, future::BoxFuture};
use rpcnet::{CallError, CapturedMetadata, Channel, ClassifiedError, ResponseStream};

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
            let failure = call(client, &request).await.err().map(failure);
            Ending { failure, headers: fields(captured.get().iter()), trailers: fields(captured.at_end().iter()) }
        }
        .boxed()
    }
}

async fn call(client: WordsClient<impl Channel>, request: &Request) -> Result<(), CallError<Fault>> {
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
    }
    Ok(())
}

async fn receive_all(request: &Request, mut notes: ResponseStream<Note, Fault>) -> Result<(), CallError<Fault>> {
    while let Some(note) = notes.try_next().await? {
        request.receive(note);
    }
    Ok(())
}

fn failure(error: CallError<Fault>) -> Failure {
    match error {
        CallError::Application(fault) => Failure::Application(fault.message.clone(), fault.class()),
        CallError::Rpc(error) => match error.invalid_argument() {
            Some(invalid) => Failure::Invalid(invalid.field().to_owned(), invalid.reason().to_owned()),
            None => Failure::rpc(error.kind(), error.executed()),
        },
    }
}
