//! Borrowed arguments have the contract of their owned forms.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU8, Ordering},
};

use anyhow::Result;
use rpcnet::{HandlerError, prelude::*, stream};
use serde::{Deserialize, Serialize};

/// Is not `Clone`.
#[derive(Debug, Serialize, Deserialize)]
struct Label(u8);

#[rpcnet::service(blocking)]
trait Archive {
    async fn flat(&self, name: &str, path: &Path, data: &[u8], label: &Label, note: Option<&str>) -> String {
        format!("{name} {} {data:?} {label:?} {note:?}", path.display())
    }

    async fn nested<'a>(&'a self, words: &'a [&'a str], some: Option<&[&Label]>, rows: &[&[&str]]) -> String {
        format!("{words:?} {some:?} {rows:?}")
    }

    async fn mixed(&self, pairs: Vec<(&str, u8)>, map: &BTreeMap<&str, &[u8]>, text: Cow<'_, str>) -> String {
        format!("{pairs:?} {map:?} {text}")
    }

    async fn upload(&self, name: &str, items: Streaming<u8>) -> String {
        format!("{name} {}", items.count().await)
    }
}

impl Archive for () {}

#[rpcnet::service(name = "Archive")]
trait Owned {
    async fn flat(&self, name: String, path: PathBuf, data: Vec<u8>, label: Label, note: Option<String>) -> String;
    async fn nested(&self, words: Vec<String>, some: Option<Vec<Label>>, rows: Vec<Vec<String>>) -> String;
    async fn mixed(&self, pairs: Vec<(String, u8)>, map: BTreeMap<String, Vec<u8>>, text: String) -> String;
    async fn upload(&self, name: String, items: Streaming<u8>) -> String;
}

fn channel() -> InProcess {
    InProcess::new(ArchiveServer::new(()))
}

#[tokio::test]
async fn references_pass_a_director_with_the_owned_form() -> Result<()> {
    let client = ArchiveClient::new(InProcess::new(OwnedServer::forward(channel())));
    let name = String::from("a");
    let flat = client.flat(&name, Path::new("b/c"), &[1, 200], &Label(2), Some(&name)).await?;
    assert_eq!(flat, r#"a b/c [1, 200] Label(2) Some("a")"#);
    let nested = client.nested(&[&name, ""], Some(&[&Label(3)]), &[&[], &[&name]]).await?;
    assert_eq!(nested, r#"["a", ""] Some([Label(3)]) [[], ["a"]]"#);
    let mixed = client.mixed(vec![(&name, 4)], &[("k", &[5_u8][..])].into(), Cow::Borrowed(&name)).await?;
    assert_eq!(mixed, r#"[("a", 4)] {"k": [5]} a"#);
    assert_eq!(client.upload(&name, stream::iter([1, 2])).await?, "a 2");
    Ok(())
}

#[test]
fn blocking_clients_take_references() -> Result<()> {
    let client = ArchiveBlockingClient::new(async { Ok(channel()) })?;
    let name = String::from("a");
    assert_eq!(client.nested(&[&name], None, &[])?, r#"["a"] None []"#);
    assert_eq!(client.upload(&name, [1])?, "a 1");
    Ok(())
}

#[cfg(feature = "reflection")]
#[test]
fn description_equals_that_of_the_owned_form() {
    fn describe<S: rpcnet::Service>(_: &S) -> rpcnet::reflection::ServiceDescription {
        rpcnet::reflection::describe::<S>()
    }
    assert_eq!(describe(&ArchiveServer::new(())), describe(&OwnedServer::forward(channel())));
}

#[rpcnet::service]
trait Flaky {
    #[rpc(resume = from)]
    async fn letters(&self, text: &str, from: u64) -> futures::stream::BoxStream<'static, Result<char, HandlerError>>;
}

impl Flaky for AtomicU8 {
    async fn letters(&self, text: &str, from: u64) -> futures::stream::BoxStream<'static, Result<char, HandlerError>> {
        let mut items: Vec<_> = text.chars().skip(from as usize).map(Ok).collect();
        if self.fetch_add(1, Ordering::Relaxed) == 0 {
            items[1] = Err(HandlerError::unavailable("not now"));
        }
        stream::iter(items).boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn stream_resumes_after_its_borrowed_argument_is_gone() -> Result<()> {
    let client = FlakyClient::new(InProcess::new(FlakyServer::new(AtomicU8::new(0))));
    let letters = client.letters(&String::from("abc"), 0).await?;
    assert_eq!(futures::TryStreamExt::try_collect::<String>(letters).await?, "abc");
    Ok(())
}
