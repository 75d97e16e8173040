//! Errors arrive as the trait declares them, and a failed call stays recognizable.

use std::{error::Error, io};

use async_trait::async_trait;
use rpcnet::{ErrorClass, Executed, HandlerError, RpcError, Service, interceptors::SendErrorTexts, prelude::*};

use super::{StoreError, StoreResult, wrong_server};

type Outcome<T> = anyhow::Result<T>;

const SECRET: &str = "the password is wrong";

#[rpcnet::service]
#[async_trait]
trait Failing: Sync {
    async fn anyhow(&self) -> Outcome<()> {
        anyhow::bail!(SECRET)
    }

    async fn eyre(&self) -> eyre::Result<()> {
        eyre::bail!(SECRET)
    }

    async fn boxed(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        Err(SECRET.into())
    }

    async fn not_send(&self) -> Result<(), Box<dyn Error>> {
        Err(SECRET.into())
    }

    async fn handler(&self) -> Result<(), HandlerError> {
        Err(SECRET.into())
    }

    async fn own(&self, is_sent: bool) -> StoreResult<()> {
        Err(if is_sent { StoreError::Missing("key".into()) } else { io::Error::other(SECRET).into() })
    }
}

impl Failing for () {}

#[tokio::test]
async fn text_of_an_opaque_or_skipped_error_stays_on_the_server() {
    let remote: &dyn Failing = &FailingClient::new(InProcess::new(FailingServer::new(())));
    for text in [
        format!("{:?}", remote.anyhow().await),
        format!("{:?}", remote.eyre().await),
        format!("{:?}", remote.boxed().await),
        format!("{:?}", remote.not_send().await),
        format!("{:?}", remote.handler().await),
        format!("{:?}", remote.own(false).await),
    ] {
        assert!(text.contains("see the log of the server") && !text.contains(SECRET), "{text}");
    }
    assert!(matches!(remote.own(true).await, Err(StoreError::Missing(name)) if name == "key"));
}

#[tokio::test]
async fn failed_call_keeps_its_rpc_error() {
    let remote: &dyn Failing = &FailingClient::new(wrong_server());
    let never_ran = |error: Option<&RpcError>| error.is_some_and(|error| error.executed() == Executed::No);
    assert!(remote.anyhow().await.is_err_and(|error| never_ran(error.downcast_ref())));
    assert!(remote.eyre().await.is_err_and(|error| never_ran(error.downcast_ref())));
    assert!(remote.boxed().await.is_err_and(|error| never_ran(error.downcast_ref())));
    assert!(remote.not_send().await.is_err_and(|error| never_ran(error.downcast_ref())));
    assert!(matches!(remote.own(true).await, Err(StoreError::Call(error)) if never_ran(Some(&error))));
    let error = remote.handler().await.expect_err("no such method");
    assert!(never_ran(error.rpc_error()) && error.to_string().contains("Failing.handler"), "{error}");
}

#[tokio::test]
async fn served_client_does_not_pass_on_the_text_of_its_failure() {
    let client = FailingClient::new(InProcess::new(FailingServer::new(FailingClient::new(wrong_server()))));
    let error = client.handler().await.err().and_then(CallError::into_application).expect("the handler's error");
    assert_eq!(error.to_string(), "the handler failed: see the log of the server");
}

#[rpcnet::service]
trait Native {
    async fn parse(&self, text: String) -> anyhow::Result<u8> {
        Ok(text.parse()?)
    }
}

impl Native for () {}

#[tokio::test]
async fn own_methods_of_a_client_receive_an_opaque_error_as_a_handler_error() {
    let client = NativeClient::new(InProcess::new(NativeServer::new(())));
    assert_eq!(client.parse("7".into()).await.ok(), Some(7));
    let error: Option<HandlerError> = client.parse("x".into()).await.err().and_then(CallError::into_application);
    assert_eq!(error.map(|error| error.class()), Some(ErrorClass::Internal));
}

/// Stands for an `io::Error` on the wire.
#[derive(Debug, serde::Serialize, serde::Deserialize)]
enum FileError {
    NotFound,
    #[serde(skip)]
    Other(io::Error),
}

impl From<io::Error> for FileError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::NotFound { Self::NotFound } else { Self::Other(error) }
    }
}

impl From<RpcError> for FileError {
    fn from(error: RpcError) -> Self {
        Self::Other(io::Error::other(error))
    }
}

impl From<FileError> for io::Error {
    fn from(error: FileError) -> Self {
        match error {
            FileError::NotFound => io::ErrorKind::NotFound.into(),
            FileError::Other(error) => error,
        }
    }
}

#[rpcnet::service(error = FileError)]
#[async_trait]
trait Files: Sync {
    async fn read(&self) -> io::Result<()> {
        Err(io::ErrorKind::NotFound.into())
    }

    #[rpc(error = StoreError)]
    async fn find(&self) -> StoreResult<()> {
        Err(StoreError::Missing("file".into()))
    }
}

impl Files for () {}

#[tokio::test]
async fn foreign_error_travels_as_the_named_type() {
    let remote: &dyn Files = &FilesClient::new(InProcess::new(FilesServer::new(())));
    assert_eq!(remote.read().await.map_err(|error| error.kind()), Err(io::ErrorKind::NotFound));
    assert!(matches!(remote.find().await, Err(StoreError::Missing(_))));
    let failed = Files::read(&FilesClient::new(wrong_server())).await;
    assert!(failed.is_err_and(|error| error.downcast::<RpcError>().is_ok()));
}

#[rpcnet::service(error = FileError)]
#[async_trait]
trait Associated: Sync {
    type Error;

    async fn open(&self) -> Result<(), Self::Error>;
}

#[rpcnet::service(error = FileError)]
#[async_trait]
trait Inheriting: Associated {
    async fn reopen(&self) -> Result<(), Self::Error> {
        self.open().await
    }
}

#[async_trait]
impl Associated for () {
    type Error = io::Error;

    async fn open(&self) -> io::Result<()> {
        self.read().await
    }
}

impl Inheriting for () {}

#[rpcnet::service(implement, error = FileError)]
trait Parameter<E>
where
    E: From<io::Error>,
{
    async fn remove(&self) -> Result<(), E> {
        Err(io::Error::from(io::ErrorKind::NotFound).into())
    }
}

impl<E: From<io::Error>> Parameter<E> for () {}

#[tokio::test]
async fn error_that_the_implementation_chooses_arrives_as_the_named_type() {
    let remote = rpcnet::channels::Remote(InProcess::new(InheritingServer::new(())));
    assert!(matches!(remote.open().await, Err(FileError::NotFound)));
    assert!(matches!(remote.reopen().await, Err(FileError::NotFound)));
    let client = ParameterClient::new(InProcess::new(ParameterServer::new(())));
    assert!(matches!(Parameter::remove(&client).await, Err(FileError::NotFound)));
}

#[rpcnet::service]
#[async_trait]
trait Texts: Sync {
    async fn check(&self) -> Result<(), String> {
        Err("the slot is taken".into())
    }
}

impl Texts for () {}

#[tokio::test]
async fn string_holds_the_error_of_the_handler_or_of_the_call() {
    let remote = TextsClient::new(InProcess::new(TextsServer::new(())));
    assert_eq!(Texts::check(&remote).await, Err("the slot is taken".into()));
    let broken = TextsClient::new(wrong_server());
    let failure = broken.check().await.expect_err("no such method").to_string();
    assert_eq!(Texts::check(&broken).await, Err(failure));
}

#[tokio::test]
async fn string_of_a_failed_call_leaves_a_server_only_on_request() {
    let middle = || TextsServer::new(TextsClient::new(wrong_server()));
    let hidden = Texts::check(&TextsClient::new(InProcess::new(middle()))).await;
    assert_eq!(hidden, Err("a call of the handler failed: see the log of the server".into()));
    let trusting = TextsClient::new(InProcess::new(middle().with_interceptor(SendErrorTexts)));
    assert!(Texts::check(&trusting).await.is_err_and(|text| text.contains("Texts.check")));
}
